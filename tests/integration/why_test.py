#!/usr/bin/env python3
"""Tests that `tuttictl why` names the root cause for a broken object of every kind in discovery.

Usage: why_test.py [unittest arguments]
"""
import base64
import json
import re
import subprocess
import tempfile
import unittest
from typing import NamedTuple

from cluster import HANG_S, Cluster, run_tests, wait_for
from ctl_test import Ctl

NOT_READY = 3  # the exit code

# Kinds whose objects only hold data or rules, so that nothing can block them. Admission keeps the
# versions of a StateMachineAlias from being deleted.
DATA = """
Activator AddressPool ClusterRole ConfigMap ControllerRevision Event IngressClass KPI Lease
LimitRange NetworkIsolation NetworkPolicy PodTemplate PlanPolicy PolicyException
PriceBook PriorityClass Role RuntimeClass ScalingBound
ServiceAccount StackRevision StateMachineAlias StateMachineVersion TerraformStateRevision
Topic VirtualHost
""".split()


class Case(NamedTuple):
    kind: str
    name: str
    cause: str | None  # a pattern for the output; None: the object only supports other cases
    fields: dict | None  # None: a controller creates the object, and `name` is its prefix
    status: dict | None = None  # written after the creation
    is_deleted: bool = False
    code: int = NOT_READY


def spec(**fields):
    return {"spec": fields}


def template(app, **fields):
    return {"metadata": {"labels": {"app": app}},
            "spec": {"containers": [{"name": "c", "image": "none"}], **fields}}  # fmt: skip


def workload(app, **fields):
    return spec(selector={"matchLabels": {"app": app}}, template=template(app), **fields)


def cron_job(app, **fields):
    job = spec(template=template(app, restartPolicy="Never", **fields))
    return spec(schedule="0 0 1 1 *", jobTemplate=job)


def role_binding(kind, name, *subjects):
    return {"roleRef": {"kind": kind, "name": name}, "subjects": list(subjects)}


def webhooks(service, port=443):
    client = {"service": {"namespace": "default", "name": service, "port": port}}
    return {"webhooks": [{"name": "a.example.com", "clientConfig": client, "sideEffects": "None",
                          "admissionReviewVersions": ["v1"]}]}  # fmt: skip


def policy(**fields):
    rule = {"apiGroups": ["example.com"], "apiVersions": ["v1"], "operations": ["CREATE"],
            "resources": ["nothings"]}  # fmt: skip
    return spec(matchConstraints={"resourceRules": [rule]}, validations=[{"expression": "true"}],
                **fields)  # fmt: skip


def policy_binding(name, **fields):
    return spec(policyName=name, validationActions=["Deny"], **fields)


def definition(plural, kind, group="example.com", **fields):
    version = {"name": "v1", "served": True, "storage": True, "subresources": {"status": {}},
               "schema": {"openAPIV3Schema": {"type": "object",
                                              "x-kubernetes-preserve-unknown-fields": True}}}
    return spec(group=group, scope="Namespaced", names={"plural": plural, "kind": kind},
                versions=[version], **fields)  # fmt: skip


def machine(resource, parameters=None, **fields):
    state = {"Type": "Task", "Resource": resource, "Parameters": parameters or {}, "End": True}
    return spec(definition=json.dumps({"StartAt": "A", "States": {"A": state}}), **fields)


def conditions(kind, status, message):
    return {"conditions": [{"type": kind, "status": status, "reason": "Test", "message": message}]}


def signing_request():
    command = "openssl req -new -newkey ed25519 -nodes -keyout /dev/null -subj /CN=till".split()
    pem = subprocess.run(command, capture_output=True, check=True, timeout=HANG_S).stdout
    return spec(signerName="example.com/a", usages=["client auth"],
                request=base64.b64encode(pem).decode())  # fmt: skip


UNSCHEDULED = r"Pod .*: is not scheduled: (0/\d+ nodes|.*no nodes)"
NO_EFFECT = "is stored but has no effect"
NO_SECRET = "Secret default/absent: not found"
NO_SERVICE = "Service default/absent: not found"
NO_PROGRAM = r"Server default/\S+( \(and \d+ more\))?: .*absent"
NO_KIND = 'no matches for kind "Limit"'
ABSENT = {"name": "absent"}
ANN = {"kind": "User", "name": "ann"}
OVERDUE = {"lastScheduleTime": "2020-01-01T00:00:00Z"}
HELD = {"metadata": {"finalizers": ["example.com/hold"]}}
PARAMETER = {"name": "absent", "namespace": "default", "parameterNotFoundAction": "Deny"}
BACKEND = {"service": {"name": "manual", "port": {"number": 80}}}
ADMITTED = {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
CONVERSION = {"strategy": "Webhook", "webhook": {
    "conversionReviewVersions": ["v1"],
    "clientConfig": {"service": {"namespace": "default", "name": "absent"}}}}  # fmt: skip

# fmt: off
CASES = [
    # Workloads
    Case("Node", "silent", "has never reported|stopped renewing its lease", {}),
    Case("Pod", "lone", UNSCHEDULED, template("lone")),
    Case("Deployment", "web", UNSCHEDULED, workload("web")),
    Case("ReplicaSet", "set", UNSCHEDULED, workload("set")),
    Case("StatefulSet", "db", UNSCHEDULED, workload("db", serviceName="db")),
    Case("DaemonSet", "agent", "Node silent: ", spec(
        selector={"matchLabels": {"app": "agent"}},
        template=template("agent", tolerations=[{"operator": "Exists"}], nodeName="silent"))),
    Case("ReplicationController", "old", UNSCHEDULED, spec(template=template("old"))),
    Case("Job", "once", UNSCHEDULED, spec(template=template("once", restartPolicy="Never"))),
    Case("Job", "refused", 'RuntimeClass "absent" not found',
         spec(template=template("refused", restartPolicy="Never", runtimeClassName="absent"))),
    Case("CronJob", "yearly", UNSCHEDULED, cron_job("yearly"), OVERDUE),
    Case("CronJob", "idle", "waiting for its next scheduled time", cron_job("idle"), code=0),
    Case("Namespace", "full", None, {}),
    Case("ResourceQuota", "full/jobs", "is exhausted: count/jobs.batch",
         spec(hard={"count/jobs.batch": "0"})),
    Case("CronJob", "full/refused", "exceeded quota", cron_job("refused"), OVERDUE),
    Case("PodDisruptionBudget", "web", UNSCHEDULED,
         spec(minAvailable=1, selector={"matchLabels": {"app": "web"}})),
    Case("PodDisruptionBudget", "typo", "no pod matches its selector app=typo",
         spec(maxUnavailable=1, selector={"matchLabels": {"app": "typo"}})),
    Case("PodDisruptionBudget", "blank", "has no selector", spec(minAvailable=1)),
    Case("HorizontalPodAutoscaler", "web", "is not scaling: .*check apiVersion",
         spec(scaleTargetRef={"kind": "Deployment", "name": "web"}, maxReplicas=2)),
    Case("MetricSource", "queue", "add the host to the servers' --egress",
         spec(http={"url": "https://example.com"})),
    Case("VerticalPodAutoscaler", "web", "does not exist; correct spec.targetRef",
         spec(targetRef={"kind": "Deployment", "name": "typo"})),
    Case("Namespace", "held", "example.com/hold", HELD, is_deleted=True),
    Case("CredentialSource", "ca", "Secret absent not found", spec(
        namespaces=["other"], pki={}, secretRef={"namespace": "default", "name": "absent"})),
    Case("CredentialClaim", "db", "CredentialSource typo does not exist", spec(sourceName="typo")),
    Case("CredentialLease", "db", "CredentialSource typo does not exist", spec(sourceName="typo")),
    # Networking
    Case("Service", "web", UNSCHEDULED, spec(selector={"app": "web"}, ports=[{"port": 80}])),
    Case("Endpoints", "web", UNSCHEDULED, None),
    Case("EndpointSlice", "web", UNSCHEDULED, None),
    Case("EndpointSlice", "manual", None, {
        "metadata": {"labels": {"kubernetes.io/service-name": "manual"}}, "addressType": "IPv4",
        "endpoints": [{"addresses": ["192.0.2.1"]}], "ports": [{"port": 80}]}),
    Case("Service", "manual", "is ready", spec(ports=[{"port": 80}]), code=0),
    Case("Ingress", "edge", "no ingress controller", spec(defaultBackend=BACKEND)),
    Case("Ingress", "tls", NO_SECRET,
         spec(ingressClassName="other", defaultBackend=BACKEND, tls=[{"secretName": "absent"}]),
         ADMITTED),
    # Storage
    Case("StorageClass", "ebs", "external provisioner ebs", {"provisioner": "ebs.csi.aws.com"}),
    Case("PersistentVolumeClaim", "data", "external provisioner ebs",
         spec(storageClassName="ebs", **CLAIM)),
    Case("PersistentVolume", "nfs", "only local and hostPath", spec(
        accessModes=["ReadWriteMany"], capacity={"storage": "1Gi"},
        nfs={"server": "a", "path": "/a"})),
    Case("CSIDriver", "a", NO_EFFECT, spec()),
    Case("CSINode", "a", NO_EFFECT, spec(drivers=[])),
    Case("CSIStorageCapacity", "a", NO_EFFECT, {"storageClassName": "ebs"}),
    Case("VolumeAttachment", "a", NO_EFFECT,
         spec(attacher="a", nodeName="silent", source={"persistentVolumeName": "nfs"})),
    # Access control
    Case("RoleBinding", "a", "Role default/absent: not found", role_binding("Role", "absent", ANN)),
    Case("RoleBinding", "nobody", "has no subjects", role_binding("ClusterRole", "view")),
    Case("RoleBinding", "account", "ServiceAccount default/absent: not found",
         role_binding("ClusterRole", "view", {"kind": "ServiceAccount", **ABSENT})),
    Case("RoleBinding", "good", "is ready", role_binding("ClusterRole", "view", ANN), code=0),
    Case("ClusterRoleBinding", "a", "ClusterRole absent: not found",
         role_binding("ClusterRole", "absent", ANN)),
    Case("Secret", "token", "contains no token", {
        "metadata": {"annotations": {"kubernetes.io/service-account.name": "absent"}},
        "type": "kubernetes.io/service-account-token"}),
    Case("CertificateSigningRequest", "till", "waiting for approval.*example.com/a",
         signing_request()),
    # API extensions
    Case("CustomResourceDefinition", "widgets.example.com", "is ready",
         definition("widgets", "Widget"), code=0),
    Case("Widget", "a", "out of stock", {}, conditions("Ready", "False", "out of stock")),
    Case("CustomResourceDefinition", "gadgets.example.com", NO_SERVICE,
         definition("gadgets", "Gadget", conversion=CONVERSION)),
    Case("APIService", "v1.a.example.com", "is not available.*not found", spec(
        group="a.example.com", version="v1", groupPriorityMinimum=1, versionPriority=1,
        service={"namespace": "default", "name": "absent"})),
    Case("MutatingWebhookConfiguration", "a", NO_SERVICE, webhooks("absent")),
    Case("ValidatingWebhookConfiguration", "a", UNSCHEDULED, webhooks("web", 80)),
    Case("ValidatingWebhookConfiguration", "port", "has no port 443", webhooks("manual")),
    Case("ValidatingWebhookConfiguration", "good", "is ready", webhooks("manual", 80), code=0),
    Case("ValidatingAdmissionPolicy", "unbound", "no binding refers to it", policy()),
    Case("ValidatingAdmissionPolicyBinding", "a", "ValidatingAdmissionPolicy absent: not found",
         policy_binding("absent")),
    Case("ValidatingAdmissionPolicy", "limits", None,
         policy(paramKind={"apiVersion": "v1", "kind": "ConfigMap"})),
    Case("ValidatingAdmissionPolicyBinding", "limits", "ConfigMap default/absent: not found",
         policy_binding("limits", paramRef=PARAMETER)),
    Case("ValidatingAdmissionPolicy", "typo", NO_KIND,
         policy(paramKind={"apiVersion": "example.com/v1", "kind": "Limit"})),
    Case("ValidatingAdmissionPolicyBinding", "typo", NO_KIND,
         policy_binding("typo", paramRef=PARAMETER)),
    Case("MutatingAdmissionPolicy", "unbound", "no binding refers to it", spec(
        matchConstraints=policy()["spec"]["matchConstraints"], reinvocationPolicy="Never",
        mutations=[{"patchType": "JSONPatch", "jsonPatch": {"expression": "[]"}}])),
    Case("MutatingAdmissionPolicyBinding", "a", "MutatingAdmissionPolicy absent: not found",
         spec(policyName="absent")),
    Case("FlowSchema", "a", NO_EFFECT, spec(priorityLevelConfiguration={"name": "a"})),
    Case("PriorityLevelConfiguration", "a", NO_EFFECT, spec(type="Limited", limited={
        "limitResponse": {"type": "Reject"}})),
    # Infrastructure
    Case("Server", "a", NO_PROGRAM, {"metadata": {"labels": {"app": "a"}},
                                     **spec(provider="absent")}),
    Case("Server", "aws", NO_SECRET, spec(aws={
        "region": "eu-west-1", "credentialsSecretRef": ABSENT, "imageId": "ami-0123456789abcdef0",
        "instanceType": "t3.small"})),
    Case("Software", "a", NO_PROGRAM, spec(server="a", playbook="a", provider="absent")),
    Case("FirewallRule", "a", NO_PROGRAM, spec(servers={"matchLabels": {"app": "a"}}, ports=[22])),
    Case("FirewallRule", "typo", "no Server matches its selector app=typo",
         spec(servers={"matchLabels": {"app": "typo"}}, ports=[22])),
    Case("ServerPool", "pool", NO_PROGRAM, spec(replicas=1, server={"provider": "absent"})),
    Case("LoadBalancer", "a", "127.0.0.1:1|refused",
         spec(server="127.0.0.1:1", backend="a", namespaces=["default"], address="127.0.0.1")),
    Case("LoadBalancer", "aws", NO_SECRET, spec(namespaces=["default"], aws={
        "region": "eu-west-1", "credentialsSecretRef": {"namespace": "default", **ABSENT},
        "targetGroupArn": "arn:aws:elasticloadbalancing:eu-west-1:123456789012:targetgroup/a/0"})),
    Case("LoadBalancerBackend", "a", "LoadBalancer a: .*(127.0.0.1:1|refused)",
         spec(loadBalancer="a", address="192.0.2.1", port=80)),
    Case("DNSRecordSet", "a", NO_SECRET, spec(
        zone="example.test", name="www", type="A", values=["192.0.2.1"], server="127.0.0.1:1",
        tsigSecretRef=ABSENT)),
    Case("S3Bucket", "a", NO_SECRET,
         spec(region="eu-west-1", bucket="tutti-why", credentialsSecretRef=ABSENT)),
    Case("Provider", "a", "terraform-provider-absent",
         spec(program="terraform-provider-absent", sha256="0" * 64, namespaces=["default"])),
    Case("CustomResourceDefinition", "pets.terraform.tutti.dev", None,
         definition("pets", "Pet", group="terraform.tutti.dev")),
    Case("Pet", "a", "Provider a: .*terraform-provider-absent", spec(provider="a")),
    Case("Stack", "a", UNSCHEDULED, spec(resources=[{"name": "inner", "object": {
        "apiVersion": "apps/v1", "kind": "Deployment", **workload("inner")}}])),
    Case("TerraformState", "a", "locked by ann", {"ID": "1", "Who": "ann"}),
    Case("Quarantine", "a", "crashed the job controller",
         spec(controller="job", key="default/absent")),
    Case("IdlePolicy", "a", "absent",
         spec(aws={"region": "eu-west-1", "credentialsSecretRef": ABSENT, "tags": {"a": "b"}})),
    # Workflows
    Case("StateMachine", "ask", "is ready",
         machine("approval", {"title": "Refund", "assignees": ["finance"]}), code=0),
    Case("StateMachine", "account", "ServiceAccount default/absent: not found",
         machine("refunds", serviceAccountName="absent")),
    Case("Execution", "ask", "Approval .* by finance", spec(stateMachine="ask")),
    Case("Approval", "", "waiting for a decision on Refund", None),
    Case("Activity", "refunds", "no worker has claimed it", {}),
    Case("StateMachine", "work", None,
         machine("arn:aws:states:us-east-1:111111111111:activity:refunds")),
    Case("Execution", "work", "no worker has claimed it", spec(stateMachine="work")),
    Case("Task", "", "no worker has claimed it", None),
    Case("AWSAccount", "default", NO_SECRET,
         spec(region="eu-central-1", credentialsSecretRef={"name": "absent"})),
    Case("Function", "a", NO_SECRET, spec(endpoint="https://hooks.example.com", secret="absent")),
    # Sites
    Case("Site", "paris", "join", {"metadata": {"labels": {"city": "paris"}}}),
    Case("Deployment", "placed", None, {"metadata": {"labels": {"to": "paris"}},
                                        **workload("placed")}),
    Case("Placement", "paris", "Site paris: .*join",
         spec(selector={"matchLabels": {"to": "paris"}}, sites={})),
    Case("Placement", "nowhere", "no Site", spec(selector={"matchLabels": {"to": "rome"}},
                                                 sites={"matchLabels": {"city": "rome"}})),
    Case("Placement", "nothing", "no object matches its selector to=oslo",
         spec(selector={"matchLabels": {"to": "oslo"}}, sites={})),
    Case("OIDCIssuer", "corp", "--egress option does not allow id.example.com",
         spec(url="https://id.example.com", clientID="tutti")),
    Case("WorkflowSchedule", "orphan", 'StateMachine "absent" does not exist',
         spec(cron="@daily", target={"workflow": {"stateMachine": "absent"}})),
    Case("ObjectSource", "orphan", '"absent"',
         spec(apiVersion="v1", kind="ConfigMap", topic="absent")),
    Case("Subscription", "orphan", 'Topic "absent" does not exist',
         spec(topic="absent", target={"pull": True})),
    Case("GitRepository", "remote", "--egress",
         spec(url="https://git.example.com/shop.git", serviceAccountName="default")),
    Case("Budget", "unpriced", "no PriceBook", spec(amount=100)),
    Case("Schedule", "holidays", "ConfigMap none are ignored", spec(
        timeZone="UTC", windows=[{"start": "00:00", "end": "24:00"}],
        holidaysFrom={"configMapName": "none", "key": "ics"},
        targets=[{"selector": {"matchLabels": {"no": "match"}}}])),
    Case("Delivery", "*/", "Site paris: .*join", None),
]
# fmt: on


def discover(cluster):
    """Returns the group version and the discovery entry of every stored kind."""
    groups = cluster.call("GET", "/apis")["groups"]
    versions = ["v1"] + [group["preferredVersion"]["groupVersion"] for group in groups
                         if group["name"] != "a.example.com"]  # its APIService is unavailable
    kinds = {}
    for version in versions:
        for resource in cluster.call("GET", prefix(version))["resources"]:
            if "/" not in resource["name"] and "watch" in resource["verbs"]:
                kinds.setdefault(resource["kind"], (version, resource))
    return kinds


def prefix(version):
    return f"/apis/{version}" if "/" in version else f"/api/{version}"


class Why(unittest.TestCase):
    def setUp(self):
        providers = self.enterContext(tempfile.TemporaryDirectory())
        options = ["--egress", "hooks.example.com", "--providers", providers]
        self.cluster = self.enterContext(Cluster(1, options=options))
        self.ctl = Ctl(self.cluster, self.cluster.first)
        self.kinds = discover(self.cluster)

    def locate(self, case):
        """Returns the path of the collection and the name. A case's name is [NAMESPACE/]NAME, and
        the namespace * stands for all."""
        if case.kind not in self.kinds:  # an earlier case defines it
            wait_for(f"{case.kind} is served", lambda: case.kind in discover(self.cluster))
            self.kinds = discover(self.cluster)
        version, resource = self.kinds[case.kind]
        ns, _, name = case.name.rpartition("/")
        scope = f"/namespaces/{ns or 'default'}" if resource["namespaced"] and ns != "*" else ""
        return f"{prefix(version)}{scope}/{resource['name']}", name

    def create(self, case):
        path, name = self.locate(case)
        if case.kind == "TerraformState":  # only the Terraform backend creates it
            self.cluster.call("LOCK", f"/tutti/v1/terraform/state/{name}", case.fields)
            return
        body = {"apiVersion": self.kinds[case.kind][0], "kind": case.kind, **case.fields,
                "metadata": {"name": name, **case.fields.get("metadata", {})}}  # fmt: skip
        self.cluster.call("POST", path, body, codes=(201,))
        if case.status:
            self.cluster.call("PATCH", f"{path}/{name}/status", {"status": case.status},
                              {"Content-Type": "application/merge-patch+json"})  # fmt: skip
        if case.is_deleted:
            self.cluster.call("DELETE", f"{path}/{name}")

    def mismatch(self, case):
        """Returns what `why` does wrong for the case, or None."""
        path, name = self.locate(case)
        found = [item["metadata"] for item in self.cluster.call("GET", path)["items"]
                 if item["metadata"]["name"] == name
                 or (case.fields is None and item["metadata"]["name"].startswith(name))]
        if not found:
            return f"{case.kind} {case.name} does not exist"
        done = self.ctl.run("why", case.kind, found[0]["name"],
                            "-n", found[0].get("namespace", "default"))  # fmt: skip
        if done.returncode == case.code and re.search(case.cause, done.stdout):
            return None
        return (f"expected exit code {case.code} and /{case.cause}/, got {done.returncode}:\n"
                f"{done.stdout}{done.stderr}")  # fmt: skip

    def test_names_can_contain_selector_syntax(self):
        name = 'a,b=c\\"d'
        self.create(Case("RoleBinding", name, None, role_binding("Role", "absent")))
        involved = {"kind": "RoleBinding", "namespace": "default", "name": name}
        event = {"involvedObject": involved, "type": "Warning", "message": "the warning"}
        self.create(Case("Event", "e", None, event))
        self.create(Case("Activity", "titled", None, spec(title=name)))
        for command in ("why", "describe", "events"):
            done = self.ctl.run(command, f"rolebinding/{name}")
            self.assertIn("the warning", done.stdout, done.stderr)
        self.ctl.ok("why", "activity/titled")
        self.ctl.ok("wait", f"rolebinding/{name}", "--for=jsonpath={.roleRef.name}=absent")

    def test_every_kind(self):
        broken = {case.kind for case in CASES if case.cause and case.code == NOT_READY}
        self.assertFalse(
            sorted(self.kinds.keys() - broken - set(DATA)),
            "for each of these kinds, add a broken object and its cause to CASES in why_test.py "
            "(and a finder to model/view/why/cause*.c if `why` does not name the cause), or add "
            "the kind to DATA if nothing can block its objects",
        )
        self.assertFalse(set(DATA) - (self.kinds.keys() - broken), "remove these kinds from DATA")
        for kind in ("ClusterRoleBinding", "Namespace"):  # built-in objects have no problem
            self.ctl.ok("why", *self.ctl.ok("get", kind, "-o", "name").split())
        for case in CASES:
            if case.fields is not None:
                with self.subTest(f"create {case.kind} {case.name}"):
                    self.create(case)
        pending = [(case, "") for case in CASES if case.cause]

        def is_explained():
            pending[:] = [(case, text) for case, _ in pending if (text := self.mismatch(case))]
            return not pending

        try:
            wait_for("every cause", is_explained, step_s=0.2)
        except AssertionError as error:
            self.fail("\n".join([str(error)] + [text for _, text in pending]))


if __name__ == "__main__":
    run_tests(__doc__)
