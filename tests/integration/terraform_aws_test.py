#!/usr/bin/env python3
"""The published AWS provider against moto: imports, write-only arguments, a very
large type, and a CloudFormation template.
"""
import json
import tempfile

from aws import Aws
from cluster import HANG_S, run_tests, wait_for
from published import MERGE, PublishedTest, cluster_with

TYPES = ["aws_vpc", "aws_subnet", "aws_security_group", "aws_s3_bucket", "aws_iam_role",
         "aws_instance", "aws_db_instance", "aws_sqs_queue", "aws_network_acl",
         "aws_ssm_parameter", "aws_wafv2_web_acl", "aws_wafv2_web_acl_rule",
         "aws_quicksight_dashboard", "aws_cloudformation_stack"]  # fmt: skip
PLAN_S = 300  # the longest timeout that a plan accepts
SERVICES = ["ec2", "sts", "iam", "s3", "rds", "sqs", "ssm", "wafv2", "cloudformation"]
TRUST = {"Version": "2012-10-17", "Statement": [{
    "Effect": "Allow", "Principal": {"Service": "ec2.amazonaws.com"},
    "Action": "sts:AssumeRole"}]}  # fmt: skip


class AwsProvider(PublishedTest):
    provider = "aws"
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.aws = cls.enterClassContext(Aws())
        url = f"http://localhost:{cls.aws.moto_port}"
        cls.cluster = cls.enterClassContext(cluster_with("aws", TYPES, configuration={
            "region": "eu-central-1", "access_key": "x", "secret_key": "x",
            "skip_metadata_api_check": "true", "s3_use_path_style": True,
            # S3 Control puts the account into the host name, which only a proxy need not resolve.
            "http_proxy": url,
            "endpoints": [{"s3control": "http://s3-control.eu-central-1.amazonaws.com",
                           **dict.fromkeys(SERVICES, url)}]}))  # fmt: skip

    def json_call(self, service, target, **body):
        scope = f"AKIA/20260101/eu-central-1/{service}/aws4_request"
        response = self.aws.forward("POST", "/", json.dumps(body).encode(), {
            "Authorization": f"AWS4-HMAC-SHA256 Credential={scope}, Signature=0",
            "Content-Type": "application/x-amz-json-1.0", "X-Amz-Target": target})  # fmt: skip
        return json.loads(response.body)

    def existing_resources(self):
        """Creates resources without tutti. Returns each type's ID and some of its arguments."""
        ec2, query = self.aws.ec2, self.aws.query
        vpc = ec2("CreateVpc", CidrBlock="10.3.0.0/16").findtext(".//vpcId")
        ec2("ModifyVpcAttribute", VpcId=vpc, EnableDnsSupport_Value="false")
        subnet = ec2("CreateSubnet", VpcId=vpc, CidrBlock="10.3.1.0/24").findtext(".//subnetId")
        group = ec2("CreateSecurityGroup", VpcId=vpc, GroupName="web",
                    GroupDescription="servers").findtext(".//groupId")  # fmt: skip
        acl = ec2("CreateNetworkAcl", VpcId=vpc).findtext(".//networkAclId")
        image = ec2("DescribeImages").findtext(".//imageId")
        instance = ec2("RunInstances", ImageId=image, MinCount=1, MaxCount=1, SubnetId=subnet,
                       InstanceType="t3.small").findtext(".//instanceId")  # fmt: skip
        query("iam", "CreateRole", RoleName="app", AssumeRolePolicyDocument=json.dumps(TRUST))
        query("rds", "CreateDBInstance", DBInstanceIdentifier="shop", Engine="postgres",
              DBInstanceClass="db.t3.micro", AllocatedStorage=20, MasterUsername="shop",
              MasterUserPassword="never-to-be-seen")  # fmt: skip
        self.json_call("sqs", "AmazonSQS.CreateQueue", QueueName="jobs")
        queue = "https://sqs.eu-central-1.amazonaws.com/123456789012/jobs"
        self.aws.request("s3", "PUT", "/assets", b"<CreateBucketConfiguration><LocationConstraint>"
                         b"eu-central-1</LocationConstraint></CreateBucketConfiguration>")
        return {
            "aws_vpc": (vpc, {"cidr_block": "10.3.0.0/16", "enable_dns_support": False}),
            "aws_subnet": (subnet, {"cidr_block": "10.3.1.0/24", "vpc_id": vpc}),
            "aws_security_group": (group, {"name": "web", "description": "servers"}),
            "aws_network_acl": (acl, {"vpc_id": vpc}),
            "aws_instance": (instance, {"ami": image, "instance_type": "t3.small"}),
            "aws_iam_role": ("app", {"name": "app"}),
            "aws_db_instance": ("shop", {"identifier": "shop", "instance_class": "db.t3.micro"}),
            "aws_sqs_queue": (queue, {"name": "jobs"}),
            "aws_s3_bucket": ("assets", {"bucket": "assets"}),
        }

    def test_existing_resources_are_imported_by_id_and_from_a_state(self):
        existing, paths, state = self.existing_resources(), {}, []
        for name, (identifier, _) in existing.items():
            paths[name] = self.create(name.title().replace("_", ""), "by-id",
                                      deletionPolicy="Retain", **{"import": identifier})
        for name, (_, arguments) in existing.items():
            with self.subTest(name):
                body = self.ready(paths[name])
                self.assertLessEqual(arguments.items(), body["spec"]["arguments"].items())
                self.assertNotIn("warning", body["status"])
                attributes = body["status"]["attributes"]
                state.append({"mode": "managed", "type": name, "name": name.replace("_", "-"),
                              "instances": [{"attributes": attributes, "schema_version": {
                                  "aws_vpc": 1, "aws_subnet": 1, "aws_security_group": 1,
                                  "aws_instance": 2, "aws_db_instance": 2}.get(name, 0)}]})
        with tempfile.TemporaryDirectory(prefix="tutti-state-") as directory:
            with open(f"{directory}/old.tfstate", "w", encoding="ascii") as file:
                json.dump({"version": 4, "resources": state}, file)
            self.cluster.ctl("import", file.name, "-o", f"{directory}/old.yaml")
            self.cluster.ctl("apply", "-f", f"{directory}/old.yaml", "--wait")
        for each in state:
            body = self.ready(paths[each["type"]].replace("by-id", each["name"]))
            clock = {"latest_restorable_time": None}
            self.assertEqual(body["status"]["attributes"] | clock,
                             each["instances"][0]["attributes"] | clock)

    def test_a_write_only_argument_is_sent_when_its_version_changes(self):
        def value():
            found = self.json_call("ssm", "AmazonSSM.GetParameter", Name="token")
            return found["Parameter"]["Value"]

        def secrets(key):
            return [{"argument": "value_wo", "secret": "token", "key": key}]

        self.secret("token", old="first-value", new="second-value")
        path = self.create("AwsSsmParameter", "token", argumentSecrets=secrets("old"), arguments={
            "name": "token", "type": "String", "value_wo_version": 1})  # fmt: skip
        self.assertNotIn("first-value", str(self.ready(path)))
        self.assertEqual(value(), "first-value")
        self.cluster.call("PATCH", path, {"spec": {
            "argumentSecrets": secrets("new"), "arguments": {"value_wo_version": 2}}}, MERGE)
        self.assertNotIn("second-value", str(self.ready(path)))
        self.assertEqual(value(), "second-value")

    def test_a_rule_below_the_depth_of_the_kind_is_checked_and_applied(self):
        visibility = [{"cloudwatch_metrics_enabled": False, "metric_name": "all",
                       "sampled_requests_enabled": False}]  # fmt: skip
        match = {"country_codes": ["AQ"]}
        statement = {"geo_match_statement": [match]}
        for _ in range(2):
            statement = {"not_statement": [{"statement": [statement]}]}
        arguments = {"name": "edge", "scope": "REGIONAL", "default_action": [{"allow": [{}]}],
                     "visibility_config": visibility,
                     "rule": [{"name": "geo", "priority": 1, "action": [{"block": [{}]}],
                               "statement": [statement], "visibility_config": visibility}]}
        body = self.ready(self.create("AwsWafv2WebAcl", "edge", arguments=arguments))
        self.assertIn("'country_codes': ['AQ']", str(body["status"]["attributes"]))
        match["countries"] = []
        path = self.create("AwsWafv2WebAcl", "typo", arguments=arguments)
        wait_for("the error is reported", lambda: "unknown argument countries" in str(
            self.cluster.call("GET", path)), HANG_S, 0.2)  # fmt: skip

    def test_the_largest_types_can_be_planned(self):
        account = "eu-central-1:123456789012"
        rule = {"name": "geo", "priority": 1, "action": [{"block": [{}]}],
                "web_acl_arn": f"arn:aws:wafv2:{account}:regional/webacl/edge/1",
                "statement": [{"geo_match_statement": [{"country_codes": ["AQ"]}]}],
                "visibility_config": [{"cloudwatch_metrics_enabled": False, "metric_name": "geo",
                                       "sampled_requests_enabled": False}]}  # fmt: skip
        dashboard = {"dashboard_id": "sales", "name": "sales", "version_description": "first",
                     "definition": [{"data_set_identifiers_declarations": [{
                         "data_set_arn": f"arn:aws:quicksight:{account}:dataset/sales",
                         "identifier": "sales"}]}]}  # fmt: skip
        for kind, arguments in ("AwsWafv2WebAclRule", rule), ("AwsQuicksightDashboard", dashboard):
            request = {"objects": [self.manifest(kind, "large", arguments=arguments)]}
            with self.cluster.first[0].client(timeout_s=PLAN_S) as client:
                response = client.call("POST", f"/tutti/v1/plan?timeout={PLAN_S}s", request)
            (change,) = response.json["changes"]
            self.assertEqual((change["action"], change.get("why")), ("create", None))

    def test_a_cloudformation_output_reaches_another_resource(self):
        data = self.check_template("cloudformation.yaml", "orders", "queue",
                                   {name: f"{name}-incoming" for name in ("orders", "returns")})
        self.assertEqual(data["arn"], "arn:aws:sqs:eu-central-1:123456789012:orders-incoming")
        self.assertNotIn("-incoming", str(self.json_call("sqs", "AmazonSQS.ListQueues")))


if __name__ == "__main__":
    run_tests(__doc__)
