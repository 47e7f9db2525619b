"""Tests AWS service tasks against moto: the five protocols, errors, jobs and permissions."""
import json

from aws import AwsTest
from cluster import HANG_S, run_tests, wait_for

FLOW = "/apis/workflow.tutti.dev/v1/namespaces"
RBAC = "/apis/rbac.authorization.k8s.io/v1/namespaces"
STATES = "arn:aws:states:::"
ACCOUNT = {"region": "eu-central-1", "credentialsSecretRef": {"name": "aws"}}


def task(resource, parameters=None, **more):
    resource = resource if resource.startswith("arn:") or ":" not in resource else STATES + resource
    state = {"Type": "Task", "Resource": resource, "Parameters": parameters or {}, "End": True}
    return {"StartAt": "A", "States": {"A": {**state, **more}}}


class Workflows(AwsTest):
    """Runs definitions in the namespace `default`, which has an AWSAccount."""

    server_count = 1  # a change of leader would repeat calls
    count = 0

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.call("POST", f"{FLOW}/default/awsaccounts",
                 {"metadata": {"name": "default"}, "spec": ACCOUNT}, (201, 409))  # fmt: skip

    def start(self, definition, value=None, ns="default", **spec):
        """Creates a StateMachine and an Execution with the same name, and returns the name."""
        Workflows.count += 1
        name = f"flow-{Workflows.count}"
        self.create(f"{FLOW}/{ns}/statemachines", {
            "metadata": {"name": name}, "spec": {"definition": json.dumps(definition), **spec}})
        self.create(f"{FLOW}/{ns}/executions", {
            "metadata": {"name": name}, "spec": {"stateMachine": name, "input": value or {}}})
        return name

    def status(self, name, ns="default"):
        return self.get(f"{FLOW}/{ns}/executions", name).get("status", {})

    def end(self, name, ns="default"):
        wait_for(f"{name} ends", lambda: "completionTime" in self.status(name, ns), HANG_S)
        return self.status(name, ns)

    def output(self, name, ns="default"):
        status = self.end(name, ns)
        self.assertEqual(status["phase"], "Succeeded", status)
        return status.get("output")

    def good(self, resource, **parameters):
        return self.output(self.start(task(resource, parameters)))

    def sdk(self, operation, **parameters):
        return self.good(f"aws-sdk:{operation}", **parameters)

    def bad(self, resource, **parameters):
        status = self.end(self.start(task(resource, parameters)))
        return status.get("error"), status.get("cause", "")

    def table(self, name, key="id"):
        self.sdk("dynamodb:createTable", TableName=name, BillingMode="PAY_PER_REQUEST",
                 KeySchema=[{"AttributeName": key, "KeyType": "HASH"}],
                 AttributeDefinitions=[{"AttributeName": key, "AttributeType": "S"}])  # fmt: skip

    def queue(self, name):
        return self.sdk("sqs:createQueue", QueueName=name)["QueueUrl"]

    def receive(self, url):
        messages = wait_for("a message arrives", lambda: self.sdk(
            "sqs:receiveMessage", QueueUrl=url).get("Messages"), HANG_S)  # fmt: skip
        return json.loads(messages[0]["Body"])


class AwsTasks(Workflows):
    def condition(self, name, kind, ns="default"):
        found = [one for one in self.status(name, ns).get("conditions", []) if one["type"] == kind]
        return found[0] if found else None

    def namespace(self, name, secret=None):
        self.create("/api/v1/namespaces", {"metadata": {"name": name}})
        self.create(f"/api/v1/namespaces/{name}/secrets", secret or self.aws.secret())
        return name

    def account(self, ns, name):
        self.create(f"{FLOW}/{ns}/awsaccounts", {"metadata": {"name": name}, "spec": ACCOUNT})

    def test_json(self):
        self.table("orders")
        self.sdk("dynamodb:putItem", TableName="orders",
                 Item={"id": {"S": "1"}, "p": {"Bool": True}})
        found = self.good("dynamodb:getItem", TableName="orders", Key={"id": {"S": "1"}})
        self.assertEqual(found["Item"], {"id": {"S": "1"}, "p": {"BOOL": True}})
        self.assertEqual(found["SdkHttpMetadata"]["HttpStatusCode"], 200)
        missing = {"TableName": "none", "Key": {"id": {"S": "1"}}}
        error, cause = self.bad("aws-sdk:dynamodb:getItem", **missing)
        self.assertEqual(error, "DynamoDb.ResourceNotFoundException")
        self.assertIn("not found (Service: DynamoDb, Status Code: 400, Request ID: ", cause)
        error, cause = self.bad("dynamodb:getItem", **missing)
        self.assertEqual(error, "DynamoDB.ResourceNotFoundException")
        self.assertIn("(Service: AmazonDynamoDBv2; Status Code: 400; Error Code: Resource", cause)
        self.assertEqual(self.bad("dynamodb:getItem", Table="orders"),
                         ("States.Runtime", 'the field "Table" is not supported by the operation'))

    def test_query(self):
        topic = self.sdk("sns:createTopic", Name="news")["TopicArn"]
        url = self.queue("readers")
        self.sdk("sns:subscribe", TopicArn=topic, Protocol="sqs",
                 Endpoint="arn:aws:sqs:eu-central-1:123456789012:readers",
                 Attributes={"RawMessageDelivery": "true"})  # fmt: skip
        self.assertIn("MessageId", self.good("sns:publish", TopicArn=topic, Message={"a": "ü &="}))
        self.assertEqual(self.receive(url), {"a": "ü &="})
        self.assertEqual(self.bad("sns:publish", TopicArn=topic + "x", Message="m")[0],
                         "SNS.NotFoundException")  # fmt: skip

    def test_ec2(self):
        tags = [{"Key": "team", "Value": "a b"}]
        self.sdk("ec2:createVpc", CidrBlock="10.7.0.0/16",
                 TagSpecifications=[{"ResourceType": "vpc", "Tags": tags}])  # fmt: skip
        filters = [{"Name": "tag:team", "Values": ["a b"]}]
        found = self.sdk("ec2:describeVpcs", Filters=filters)["Vpcs"]
        self.assertEqual([(one["CidrBlock"], one["Tags"], one["IsDefault"]) for one in found],
                         [("10.7.0.0/16", tags, False)])  # fmt: skip
        self.assertEqual(self.bad("aws-sdk:ec2:deleteVpc", VpcId="vpc-1")[0], "Ec2.Ec2Exception")

    def test_rest_json(self):
        group = self.sdk("scheduler:createScheduleGroup", Name="jobs")["ScheduleGroupArn"]
        tags = [{"Key": "a", "Value": "1"}]
        self.sdk("scheduler:tagResource", ResourceArn=group, Tags=tags)
        self.assertEqual(self.sdk("scheduler:listTagsForResource", ResourceArn=group)["Tags"], tags)

    def test_rest_xml(self):
        self.sdk("s3:createBucket", Bucket="files",
                 CreateBucketConfiguration={"LocationConstraint": "eu-central-1"})  # fmt: skip
        key = "day=1/../ü +.json "
        self.sdk("s3:putObject", Bucket="files", Key=key, Body={"a": 1})
        self.assertEqual(self.sdk("s3:getObject", Bucket="files", Key=key)["Body"], '{"a":1}')
        listed = self.sdk("s3:listObjectsV2", Bucket="files", Prefix="day=")["Contents"]
        self.assertEqual([(one["Key"], one["Size"]) for one in listed], [(key, 7)])
        self.assertEqual(self.sdk("s3:getBucketLocation", Bucket="files"),
                         {"LocationConstraint": "eu-central-1"})  # fmt: skip
        for operation in ("getObject", "headObject"):
            self.assertEqual(self.bad(f"aws-sdk:s3:{operation}", Bucket="files", Key="none")[0],
                             "S3.NoSuchKeyException")  # fmt: skip
        self.aws.request("s3", "PUT", "/files/big", b"x" * 300000)
        self.assertEqual(self.bad("aws-sdk:s3:getObject", Bucket="files", Key="big")[0],
                         "States.DataLimitExceeded")  # fmt: skip

    def test_retry_after_a_lost_response(self):
        self.aws.lose("GetSessionToken")
        retry = [{"ErrorEquals": ["Sts.SdkClientException"], "IntervalSeconds": 1}]
        self.output(self.start(task("aws-sdk:sts:getSessionToken", Retry=retry)))
        self.assertGreaterEqual(self.aws.request_counts["GetSessionToken"], 2)

    def test_task_token(self):
        url = self.queue("work")
        name = self.start(task("sqs:sendMessage.waitForTaskToken",
                               {"QueueUrl": url, "MessageBody": {"token.$": "$$.Task.Token"}}))
        token = self.receive(url)["token"]
        wait_for("the task is submitted", lambda: "TaskSubmitted" in self.cluster.ctl(
            "workflow", "show", name), HANG_S)  # fmt: skip
        self.cluster.ctl("workflow", "complete-task", token.partition(".")[0], "--output", "7")
        self.assertEqual(self.output(name), 7)

    def respond(self, action, *responses):
        """Replaces moto's next responses. Each is a JSON body, or (status, body, header...)."""
        for response in responses:
            self.aws.inject(response if isinstance(response, tuple) else (200, response), action, 1)

    def sent(self, action):
        return json.loads(self.aws.last_requests[action][1])

    def test_job_succeeds(self):
        found = self.good("athena:startQueryExecution.sync", QueryString="SELECT 1",
                          ResultConfiguration={"OutputLocation": "s3://results/"})  # fmt: skip
        self.assertEqual(found["QueryExecution"]["Status"]["State"], "SUCCEEDED")
        self.assertEqual(len(self.sent("StartQueryExecution")["ClientRequestToken"]), 36)

    def test_job_fails_after_a_throttled_poll(self):
        stopped = {"lastStatus": "STOPPED", "containers": [{"exitCode": 2}]}
        self.respond("RunTask", {"tasks": [{"taskArn": "t-1"}]})
        self.respond("DescribeTasks", {"tasks": []}, (400, {"__type": "ThrottlingException"}),
                     {"tasks": [stopped]})  # fmt: skip
        error, cause = self.bad("ecs:runTask.sync", Cluster="c", TaskDefinition="d")
        self.assertEqual((error, json.loads(cause)["Containers"]),
                         ("States.TaskFailed", [{"ExitCode": 2}]))  # fmt: skip
        self.assertEqual(self.sent("DescribeTasks"), {"cluster": "c", "tasks": ["t-1"]})

    def test_job_outlives_a_crash_and_stops_with_its_execution(self):
        self.respond("StartJobRun", {"JobRunId": "run-1"})
        self.respond("GetJobRun", *[{"JobRun": {"JobRunState": "RUNNING"}}] * 1000)
        name = self.start(task("glue:startJobRun.sync", {"JobName": "etl"}))
        counts = self.aws.request_counts
        wait_for("the job is polled", lambda: counts["GetJobRun"], HANG_S)
        starts, leader = counts["StartJobRun"], self.cluster.leader()
        leader.kill()
        polls = counts["GetJobRun"]
        leader.start(wait=True)
        wait_for("polling resumes", lambda: counts["GetJobRun"] > polls + 1, HANG_S)
        self.change(f"{FLOW}/default/executions", name, stop=True)
        wait_for("the job is stopped", lambda: counts["BatchStopJobRun"], HANG_S)
        self.assertEqual(self.sent("BatchStopJobRun"), {"JobName": "etl", "JobRunIds": ["run-1"]})
        self.assertEqual(counts["StartJobRun"], starts)
        wait_for("the Task is gone", lambda: not self.call(
            "GET", f"{FLOW}/default/tasks?fieldSelector=spec.execution%3D{name}")["items"], HANG_S)

    def test_function_without_a_function_object(self):
        arn = "arn:aws:lambda:eu-central-1:123456789012:function:charge"
        by_arn = f"POST /2015-03-31/functions/{arn.replace(':', '%3A')}/invocations"
        self.respond(by_arn, {"paid": 1}, {"paid": 1})
        self.assertEqual(self.good(arn, total=1), {"paid": 1})
        self.assertEqual(self.sent(by_arn), {"total": 1})
        self.assertEqual(self.good("lambda:invoke", FunctionName=arn)["Payload"], {"paid": 1})
        raised = (200, {"errorType": "Declined"}, ("X-Amz-Function-Error", "Unhandled"))
        self.respond("POST /2015-03-31/functions/raises/invocations", raised)
        self.assertEqual(self.bad("lambda:invoke", FunctionName="raises"),
                         ("Declined", '{"errorType":"Declined"}'))  # fmt: skip

    def test_api_gateway(self):
        call = {"ApiEndpoint": f"127.0.0.1:{self.aws.port}", "Method": "POST", "Stage": "dev",
                "Path": "pets", "AuthType": "IAM_ROLE", "RequestBody": {"a": 1}}  # fmt: skip
        self.respond("POST /dev/pets?q=a%20b", (201, {"id": 7}))
        self.respond("POST /dev/pets", (409, {}))
        found = self.good("apigateway:invoke", **call, QueryParameters={"q": ["a b"]})
        self.assertEqual((found["StatusCode"], found["ResponseBody"]), (201, {"id": 7}))
        self.assertEqual(self.bad("apigateway:invoke", **call), ("ApiGateway.409", "{}"))
        self.assertIn("/execute-api/", self.aws.last_requests["POST /dev/pets"][0]["Authorization"])

    def test_credentials_assume_a_role(self):
        definition = task("aws-sdk:sts:getCallerIdentity", Credentials={"RoleArn.$": "$.role"})
        found = self.output(self.start(definition, {"role": "arn:aws:iam::222222222222:role/r"}))
        self.assertEqual(found["Arn"], "arn:aws:sts::222222222222:assumed-role/r/tutti-default")
        self.assertEqual(self.end(self.start(definition, {"role": 7}))["error"], "States.Runtime")

    def test_warning_and_condition_until_an_account_exists(self):
        ns = self.namespace("unserved")

        def warning(resource, **parameters):
            branch = {"Type": "Parallel", "Branches": [task(resource, parameters)], "End": True}
            definition = json.dumps({"StartAt": "P", "States": {"P": branch}})
            machine = {"metadata": {"name": "m"}, "spec": {"definition": definition}}

            def respond():
                with self.cluster.client() as client:
                    response = client.call("POST", f"{FLOW}/{ns}/statemachines?dryRun=All", machine)
                return response if response.code == 201 else None

            return wait_for("a dry run", respond, HANG_S).headers.get("warning", "")

        self.assertIn("create an AWSAccount named sts", warning("aws-sdk:sts:getCallerIdentity"))
        self.assertIn("Function named a-b", warning("lambda:invoke", FunctionName="A_b"))
        self.assertEqual(warning("payment") + warning("states:startExecution.sync:2"), "")
        name = self.start(task("aws-sdk:sts:getCallerIdentity"), ns=ns)
        other = self.start(task("payment"), ns=ns)
        for execution, reason in ((name, "NoAWSAccount"), (other, "NoWorker")):
            found = wait_for("it has the condition",
                             lambda one=execution: self.condition(one, "TaskUnserved", ns), HANG_S)
            self.assertEqual(found["reason"], reason)
        self.account(ns, "default")
        self.output(name, ns)
        self.assertIsNone(self.condition(name, "TaskUnserved", ns))
        self.assertEqual(warning("sqs:sendMessage") + warning("lambda:invoke"), "")
        self.assertIn("no operation", warning("aws-sdk:s3:explode"))
        self.assertIn("no AWS service", warning("aws-sdk:s4:getObject"))
        self.assertIn("no integration", warning("sqs:sendMessage.sync"))
        self.assertIn("placeholder", warning("${Function}"))

    def test_account_of_a_service_and_its_permission(self):
        ns = self.namespace("granted")
        self.create(f"/api/v1/namespaces/{ns}/serviceaccounts", {"metadata": {"name": "flow"}})
        self.account(ns, "sts")
        name = self.start(task("aws-sdk:sts:getCallerIdentity"), ns=ns, serviceAccountName="flow")
        paused = wait_for("it pauses", lambda: self.condition(name, "Paused", ns), HANG_S)
        self.assertIn('permission to use awsaccounts "sts"', paused["message"])
        self.create(f"{RBAC}/{ns}/roles", {"metadata": {"name": "aws"}, "rules": [
            {"apiGroups": ["workflow.tutti.dev"], "resources": ["awsaccounts"], "verbs": ["use"],
             "resourceNames": ["sts"]},
            {"apiGroups": ["workflow.tutti.dev"], "resources": ["awsaccounts", "tasks"],
             "verbs": ["create"]}]})  # fmt: skip
        self.create(f"{RBAC}/{ns}/rolebindings", {
            "metadata": {"name": "aws"},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "aws"},
            "subjects": [{"kind": "ServiceAccount", "name": "flow", "namespace": ns}]})  # fmt: skip
        self.assertEqual(self.output(name, ns)["Account"], "123456789012")
        as_flow = {"Impersonate-User": f"system:serviceaccount:{ns}:flow"}
        forged = {"execution": "x", "state": "x", "resource": STATES + "aws-sdk:iam:listUsers",
                  "awsAccounts": ["default"]}  # fmt: skip
        for plural, spec, reason in (("tasks", forged, 'use awsaccounts "default"'),
                                     ("awsaccounts", ACCOUNT, 'get secrets "aws"')):  # fmt: skip
            refusal = self.cluster.call("POST", f"{FLOW}/{ns}/{plural}",
                                        {"metadata": {"name": "x"}, "spec": spec}, as_flow, (403,))
            self.assertIn(reason, refusal["message"])

    def test_endpoint_must_be_allowed(self):
        secret = self.aws.secret()
        secret["stringData"]["endpoint"] = "https://127.0.0.1:1"
        ns = self.namespace("elsewhere", secret)
        self.account(ns, "default")
        status = self.end(self.start(task("aws-sdk:sts:getCallerIdentity"), ns=ns), ns)
        self.assertEqual(status["error"], "States.Permissions")
        self.assertIn("--egress", status["cause"])
        error, cause = self.bad("apigateway:invoke", ApiEndpoint="example.com", Method="GET")
        self.assertEqual((error, "--egress" in cause), ("States.Permissions", True))


if __name__ == "__main__":
    run_tests(__doc__.split("\n", maxsplit=1)[0])
