#!/usr/bin/env python3
"""Checks that no field of a kind is accepted and silently ignored.

Each field that users write needs one of the following: code that reads it, a row in a warnings
table (model/kinds/AREA/hooks.c, or model/object/warnings.c for pod specs), or an entry below that
explains why nothing has to be done. A source file counts as reading a field if its strings contain
the names of both the field and its parent and, for an enum, all values except one. The containers
guide must list each warning and no field that works.

Usage: effects.py [ROOT]. Prints one line per finding and exits with 1 if there is any.
"""
import glob
import json
import os
import re
import sys

# The folders, or single source files without ".c", that are eligible to read the fields of a kind.
READERS = {
    "PodSpec": ["agent/pod", "agent/probes", "agent/runtime", "agent/server", "agent/volumes",
                "reconciler/containers", "api/admission", "model/kinds/core/pod_account",
                "model/kinds/autoscaling/pod_size", "model/kinds/storage/claim_name"],
    "": ["agent", "reconciler/containers", "reconciler/core",
         "reconciler/engine/drift", "reconciler/sites", "reconciler/infrastructure",
         "reconciler/engine/quarantine", "reconciler/engine/deputy", "reconciler/provider",
         "reconciler/gitops",
         "reconciler/terraform", "reconciler/workflow", "model/execution", "api/admission",
         "reconciler/autoscaling", "model/kinds/workloads/autoscaler_v1",
         "api/auth", "api/routes", "api/serve", "model/kinds/auth/oidc_claims",
         "model/kinds/core/pod_account", "model/kinds/core/quota_usage",
         "model/kinds/infra/node_pool", "model/kinds/policy",
         "model/kinds/storage/volume", "model/cost", "reconciler/cost",
         "reconciler/events", "model/events", "model/kpi", "model/kinds/kpi/metric",
         "reconciler/secrets", "model/kinds/secrets/credential",
         "model/kinds/workflow/workflow", "model/stack", "api/stepfunctions",
         "model/kinds/autoscaling/vpa", "reconciler/autoscaling"],
}  # fmt: skip
# Maps a code fragment to the name of the parent field that it accesses.
ACCESSORS = {
    "pod_security(": "securityContext",
    "pod_apparmor(": "securityContext",
    "->spec": "containers",
    "->taints": "taints",
    "container->policy": "containerPolicies",
    "tt_instance_ref_read(": "targetRef",
    "tt_size_needs_restart(": "containers",
    "pool->settings": "nodeAutoscaling",
    "].spec": "containers",
    "collect_source(": "volumes",
    "resource_field(": "resourceFieldRef",
    "address_set_add_block(": "ipBlock",
    "probe_init_http(": "httpGet",
    "probe_init_tcp(": "tcpSocket",
    "hook_find(": "lifecycle",
    "hook_sleep_ms(": "postStart",
    "hook_start(": "preStop",
    "tt_mutation_apply(": "mutations",
    "webhook->root": "webhooks",
    "options->client": "clientConfig",
    "affinity_allows(": "affinity",
    "filter->namespaces": "webhooks",
    "filter->objects": "matchConstraints",
    "filter->matches_by_default": "matchResources",
    "filter->rules": "rules",
    "filter->excluded": "resourceRules",
}
# Lists whose items have the same fields as those of another list that is already checked.
SAME_AS = {"PodSpec.initContainers", "PodSpec.ephemeralContainers"}
# Data that is stored for external clients and users to read. Whole kinds come first.
FOR_CLIENTS = {
    "Event": "informational, for users",
    "CertificateSigningRequest": "read by external signers",
    "CustomResourceDefinition": "read generically by model/crd/",
    "Ingress.spec.defaultBackend.resource": "for other ingress controllers",
    "Ingress.spec.rules.http.paths.backend.resource": "for other ingress controllers",
    "IngressClass.spec.parameters": "for other ingress controllers",
    "PodTemplate": "for clients that create pods",
    "ControllerRevision": "its owner reads back what it wrote",
    "Endpoints": "a copy of the EndpointSlices for older clients",
    "EndpointSlice.endpoints.deprecatedTopology": "deprecated form of nodeName and zone",
    "EndpointSlice.endpoints.hints": "for topology-aware proxies",
    "EndpointSlice.endpoints.conditions.serving": "for proxies that use terminating endpoints",
    "EndpointSlice.endpoints.conditions.terminating": "for proxies that use terminating endpoints",
    "EndpointSlice.endpoints.nodeName": "informational, for users",
    "EndpointSlice.endpoints.targetRef": "informational, for users",
    "EndpointSlice.endpoints.zone": "for topology-aware proxies",
    "NodeMetrics": "computed on request, not stored",
    "PodMetrics": "computed on request, not stored",
    "Report": "computed on request, not stored",
    "ClusterReport": "computed on request, not stored",
    "Lease": "coordination between its clients",
    "PriceBook.spec.prices.source": "informational, for users",
    "SelfSubjectAccessReview": "a review request, not stored",
    "Approval": "read by the approver",
    "Task": "read by workers",
    "SubjectAccessReview": "a review request, not stored",
    "LocalSubjectAccessReview": "a review request, not stored",
    "Node.spec.externalID": "unused since 2018",
    "Node.spec.providerID": "for the cloud provider's controllers",
}
# Fields that are satisfied without any code acting on them.
SATISFIED = {
    "MutatingWebhookConfiguration.webhooks.sideEffects": "must allow dry runs",
    "ValidatingWebhookConfiguration.webhooks.sideEffects": "must allow dry runs",
    "ValidatingAdmissionPolicyBinding.spec.paramRef.selector": "validation rejects it",
    "MutatingAdmissionPolicyBinding.spec.paramRef.selector": "validation rejects it",
    "ServerPool.spec.additionalLocations": "copied to a Server",
    "ServerPool.spec.server.driftPolicy": "copied to a Server",
    "ServerPool.spec.records": "copied to a DNSRecordSet",
    "Provider.spec.secrets.key": "the effector reads it in the stored spelling, as entry",
    "Stack.spec.attempt": "any change of the spec causes a retry",
    "StackRevision.identity.groups": "tt_deputy_subject reads them, as for status.author",
    "Placement.spec.kinds": "compared with those of model/kinds/site/placed.c",
    "Schedule.spec.targets.kinds": "compared with those of model/cost/scaling.c",
    "Budget.spec.targets.kinds": "compared with those of model/cost/scaling.c",
    "PodSpec.enableServiceLinks": "no Service variables are created",
    "PodSpec.containers.volumeMounts.recursiveReadOnly": "only Enabled needs an action",
    "PodSpec.dnsPolicy": "Default is the fallback",
    "PodSpec.serviceAccount": "the older name of serviceAccountName",
    "PodSpec.tolerations.effect": "compared with the taint's",
    "PersistentVolume.spec.nodeAffinity": "validation allows only the supported form",
    "StorageClass.volumeBindingMode": "only Immediate needs an action",
    "PersistentVolume.spec.claimRef.fieldPath": "always refers to the whole claim",
    "PersistentVolume.spec.claimRef.resourceVersion": "the uid identifies the claim",
    "PodSpec.volumes.ephemeral.volumeClaimTemplate.spec": "becomes that of a claim",
    "CronJob.spec.jobTemplate.spec": "becomes that of a Job",
    "RuntimeClass.scheduling.tolerations": "they become those of the pod",
    "Node.spec.taints.value": "compared as part of the taint",
    "PodSpec.securityContext.fsGroupChangePolicy": "equivalent for new volumes",
    "VerticalPodAutoscaler.spec.updatePolicy.updateMode": "only Off and Initial differ",
    "VerticalPodAutoscaler.spec.updatePolicy.evictionRequirements": "no pod is evicted",
    "VerticalPodAutoscaler.spec.updatePolicy.evictAfterOOMSeconds": "no pod is evicted",
    "VerticalPodAutoscaler.spec.recommenders": "there is a single one",
    "ConfigMap.immutable": "validation rejects changes",
    "Secret.immutable": "validation rejects changes",
    "Secret.stringData": "becomes data when it is written",
    "RoleBinding.subjects.apiGroup": "validation allows only one value",
    "RoleBinding.roleRef.apiGroup": "validation allows only one value",
    "ClusterRoleBinding.subjects.apiGroup": "validation allows only one value",
    "ClusterRoleBinding.roleRef.apiGroup": "validation allows only one value",
    "DNSRecordSet.spec.type": "the DNS library handles every type",
    "EndpointSlice.addressType": "only IPv4 is routed; the rest is for clients",
    "Service.spec.ipFamilyPolicy": "only RequireDualStack needs an action",
    "fieldRef.apiVersion": "there is one version of a pod's fields",
}
# Fields that have a warning although the code reads them, or reads another field of the same name.
READ_WITHOUT_EFFECT = {
    "PodSpec.securityContext.seLinuxOptions.level": "enforced only on SELinux nodes",
    "PodSpec.containers.securityContext.seLinuxOptions.level": "enforced only on SELinux nodes",
    "PodSpec.affinity": "read only to match ResourceQuota scopes",
    "PodSpec.priorityClassName": "read only to match ResourceQuota scopes",
    "PodSpec.containers.resources.claims": "read only to reject a resize",
    "PodSpec.resources": "those of containers are read",
    "PodSpec.containers.lifecycle.postStart.tcpSocket": "read only to fail the hook",
    "PodSpec.containers.lifecycle.preStop.tcpSocket": "read only to fail the hook",
}
# The user guide, and the heading after which it lists the fields that produce a warning.
PAGE = "docs/guides/containers/containers.md"
PAGE_HEADING = "## Fields that are stored but have no effect"
KINDS_PAGE = "docs/reference/api.md"
EXEMPT = SAME_AS | FOR_CLIENTS.keys() | SATISFIED.keys()
COMMON_FIELDS = {"kind", "apiVersion", "metadata", "status"}
WARNINGS_TABLE = re.compile(r"struct tt_field_warning (\w+)(?:\[\])? = (\{.*?\});", re.S)
WARNINGS_ROW = re.compile(r'\{"([\w.-]+)",\s*(NULL|"[^"]*"),')
KIND_ROW = re.compile(r'TT_KIND\("[^"]*",\s*"(\w+)",(?:(?!TT_KIND).)*?\.warnings =\s*(\w+)', re.S)
PATH = re.compile(r"""(?<!\\)"([\w.$'/\[\]-]+)(?<!\\)\"""")


def words_of(path):
    """Returns the components of the dotted names in a source file's strings, plus the field names
    implied by the ACCESSORS that it uses.
    """
    with open(path, encoding="utf-8") as handle:
        text = re.sub(r"/\*.*?\*/", "", handle.read(), flags=re.S)
    text = re.sub(r"(?m)^#include.*$", "", text)
    found = {name for accessor, name in ACCESSORS.items() if accessor in text}
    for match in PATH.finditer(text):  # skips prose, which is no evidence of a read
        found.update(re.split(r"[.\[\]']", match.group(1)))
    return found


def sources_of(root, folder):
    """Returns the C files under a folder, or the single C file with that name."""
    below = glob.glob(f"{root}/{folder}/**/*.c", recursive=True)
    return below + glob.glob(f"{root}/{folder}.c")


def warnings_of(root):
    """Returns {"Kind.path": value} for the rows of all warnings tables."""
    found = {}
    hooks = sorted(glob.glob(f"{root}/model/kinds/*/hooks.c"))
    for path in [f"{root}/model/object/warnings.c", *hooks]:
        with open(path, encoding="utf-8") as handle:
            text = handle.read()
        tables = dict(WARNINGS_TABLE.findall(text))
        users = KIND_ROW.findall(text) if path in hooks else [("PodSpec", name) for name in tables]
        for kind, name in users:
            for field, value in WARNINGS_ROW.findall(tables[name]):
                found[f"{kind}.{field}"] = value.strip('"')
    return found


class Effects:
    """Cross-checks the schemas, sources, warning table and documentation of a source tree."""

    def __init__(self, root):
        self.root, self.types, self.kinds, self.missing = root, {}, {}, []
        schemas = glob.glob(f"{root}/model/**/*.json", recursive=True)
        for path in sorted(schemas, key=os.path.basename):
            with open(path, encoding="utf-8") as handle:
                schema = json.load(handle)
            for name, fields in schema.get("types", {}).items():
                self.types[name.rpartition(".")[2]] = fields["fields"]
            if "kind" in schema:
                self.kinds[schema["kind"]] = next(iter(schema["types"])).rpartition(".")[2]
        self.warnings = warnings_of(root)
        with open(f"{root}/{PAGE}", encoding="utf-8") as handle:
            self.page = handle.read().partition(PAGE_HEADING)[2]
        self.words = {
            group: [words_of(path) for folder in folders
                  for path in sources_of(root, folder)]
            for group, folders in READERS.items()
        }  # fmt: skip

    def check_type(self, group, type_name, parent, path):
        """Records a finding for each field of a type that has no effect, recursively."""
        for name, field in self.types[type_name].items():
            here = f"{path}.{name}"
            short = f"{parent}.{name}"
            warned = self.warnings.get(here)
            if warned == "NULL" or name in COMMON_FIELDS or {here, short} & EXEMPT:
                continue
            readers = [words for words in self.words[group] if name in words
                       and (parent in words or "." not in path.removesuffix(".spec"))]  # fmt: skip
            if not readers:
                self.missing.append(f"{here}: nothing reads it")
                continue
            values = [value for value in field.get("enum", []) if value not in (warned, "")
                      and not any(value in words for words in readers)]  # fmt: skip
            if len(values) > 1:
                self.missing.append(f"{here}: no code distinguishes {', '.join(values)}")
            below = re.sub(r"^(\[\]|map\[)+|\]$", "", field["type"]).rpartition(".")[2]
            if below in self.types and below != "PodSpec" and "meta." not in field["type"]:
                self.check_type(group, below, name, here)

    def all(self):
        self.check_type("PodSpec", "PodSpec", "", "PodSpec")
        for kind, type_name in self.kinds.items():
            if kind in FOR_CLIENTS:
                continue
            self.check_type("", type_name, "", kind)
        return self.missing + self.outdated() + self.undocumented()

    def outdated(self):
        """Returns a finding for each warning about a PodSpec field that the code reads."""
        found = []
        for path, value in self.warnings.items():
            parent, name = path.split(".")[-2:]
            is_checked = path.startswith("PodSpec.") and path not in READ_WITHOUT_EFFECT
            if value == "NULL" and is_checked and any(
                name in words and (parent in words or parent == "PodSpec")
                for words in self.words["PodSpec"]
            ):  # fmt: skip
                found.append(f"{path}: something reads it")
        return found

    def undocumented(self):
        """Returns a finding for each undocumented warning or kind, and for each field that the
        guide lists although it has no warning.
        """
        documented = set(re.split(r"[^\w-]+", " ".join(re.findall(r"`([^`]+)`", self.page))))
        found, with_row = [], set()
        for path, value in self.warnings.items():
            kind, *parts = path.split(".")
            with_row.update(parts)
            if parts[0] != "volumes" and not documented & {kind, parts[-1], value}:
                found.append(f"{path}: {PAGE} does not name it")
        fields = {name for type_fields in self.types.values() for name in type_fields}
        with open(f"{self.root}/{KINDS_PAGE}", encoding="utf-8") as handle:
            listed = set(re.findall(r"\w+", handle.read().partition("## Kinds")[2]))
        found += [f"{kind}: {KINDS_PAGE} does not name it" for kind in self.kinds.keys() - listed]
        return found + [f"{name}: {PAGE} names it"
                        for name in sorted((documented & fields) - with_row)]


def main():
    root = sys.argv[1] if len(sys.argv) > 1 else os.path.join(os.path.dirname(__file__), "../..")
    missing = Effects(root).all()
    for line in missing:
        print(line)
    print(f"effects: {len(missing)} findings; the warnings tables list the fields without effect")
    sys.exit(1 if missing else 0)


if __name__ == "__main__":
    main()
