"""Measures how much of AWS's Step Functions sample collection runs on tutti.

The first figure is the share of the collection's definition files that the API accepts without a
warning of an unserved task, in a namespace that has an AWSAccount. Only their deployment
placeholders, such as ${TableName}, are replaced. The second is the number of selected samples
that succeed against moto, the AWS emulator, with the effects that they should have.
"""
import argparse
import glob
import json
import os
import re
import subprocess
import sys
import unittest

sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)), "../integration")]
sys.path.append("/usr/lib/python3/dist-packages")
# pylint: disable=wrong-import-position
import yaml
from aws_tasks_test import FLOW, Workflows
from cluster import ROOT

REPOSITORY = "https://github.com/aws-samples/step-functions-workflows-collection"
COMMIT = "83bbec48d8f065de3dbcb4c5d8fe0e58a0479334"
USUAL = "statemachine/statemachine.asl.json"
PLACEHOLDER = r"\$\{([^}]*)\}"


def read(path):
    with open(path, encoding="utf-8", errors="replace") as file:
        return file.read()


def substitute(path, source, values):
    """Returns a definition's text with the placeholders replaced, as its template would."""
    folder = os.path.join(source, os.path.relpath(path, source).split("/")[0])
    templates = "".join(read(one) for one in glob.glob(f"{folder}/template.y*ml"))
    actions = dict(re.findall(r"(\w+): !Sub \"?arn:\S*:states:::([\w:.]+)", templates))

    def resource(match):
        name = match.group(2)
        return match.group(1) + (
            f"arn:aws:states:::{actions[name]}" if name in actions
            else "arn:aws:states:us-east-1:111111111111:activity:a" if "Activity" in name
            else "arn:aws:lambda:us-east-1:111111111111:function:f")  # fmt: skip

    def value(match):
        name = match.group(1)
        return values.get(name, "aws" if name.lower().endswith("partition") else "1")

    text = re.sub(r"(Resource\"?: *[\"']?)" + PLACEHOLDER, resource, read(path))
    text = re.sub(r"arn:aws:sns:us-east-1:111122223333:[\w-]+", "${topicArn}", text)
    return re.sub(PLACEHOLDER, value, text)


def load(path, source, values=None):
    """Returns the definition in a file, or None if the file is something else."""
    text = substitute(path, source, values or {}) if "StartAt" in read(path) else "{}"
    try:
        found = json.loads(text, strict=False) if path.endswith(".json") else yaml.safe_load(text)
    except (ValueError, yaml.YAMLError):
        return text if ".asl." in path else None  # counts as rejected
    return found if isinstance(found, dict) and "StartAt" in found else None


class Collection(Workflows):
    source = ""
    results = {"definitions": 0, "served": 0, "rejected": {}, "unserved": {}}

    def test_definitions(self):
        paths = [path for ending in ("json", "yaml", "yml")
                 for path in glob.glob(f"{self.source}/**/*.{ending}", recursive=True)]  # fmt: skip
        for path in sorted(paths):
            found = load(path, self.source)
            if found is None:
                continue
            text = found if isinstance(found, str) else json.dumps(found, default=str)
            with self.cluster.client() as client:
                response = client.call("POST", f"{FLOW}/default/statemachines?dryRun=All",
                                       {"metadata": {"name": "m"}, "spec": {"definition": text}})
            name = os.path.relpath(path, self.source)
            self.results["definitions"] += 1
            if response.code != 201:
                self.results["rejected"][name] = response.json["message"]
            elif "warning" in response.headers:
                self.results["unserved"][name] = response.headers["warning"]
            else:
                self.results["served"] += 1

    def launch(self, path, value=None, **values):
        path = f"{self.source}/{path if path.endswith('.json') else f'{path}/{USUAL}'}"
        return self.start(load(path, self.source, values), value)

    def sample(self, path, value=None, **values):
        return self.output(self.launch(path, value, **values))

    def topic(self, name):
        """Returns a new topic, and a function that returns the first message published to it."""
        arn, url = self.sdk("sns:createTopic", Name=name)["TopicArn"], self.queue(name)
        self.sdk("sns:subscribe", TopicArn=arn, Protocol="sqs",
                 Endpoint=f"arn:aws:sqs:eu-central-1:123456789012:{name}")  # fmt: skip
        return arn, lambda: self.receive(url)["Message"]

    def bucket(self, name):
        self.sdk("s3:createBucket", Bucket=name,
                 CreateBucketConfiguration={"LocationConstraint": "eu-central-1"})  # fmt: skip

    def test_sample_dynamic_rest_api(self):
        self.table("Books", "book_id")
        book = {"book_id": "1", "author": "Ada"}
        self.sample("dynamic-rest-api", {"httpMethod": "POST", "body": book})
        found = self.sample("dynamic-rest-api", {"httpMethod": "GET", "querystring": book})
        self.assertEqual(found["Item"]["Author"], {"S": "Ada"})

    def test_sample_request_response(self):
        arn, message = self.topic("request")
        self.sample("request-response", {"timer_seconds": 1}, topicArn=arn)
        self.assertIn("Hello from Step Functions", message())

    def test_sample_wait_for_callback(self):
        (arn, message), url = self.topic("callback"), self.queue("tasks")
        name = self.launch("wait-for-callback", topicArn=arn, SQSQueue=url)
        task = self.receive(url)["TaskToken"].partition(".")[0]
        self.cluster.ctl("workflow", "complete-task", task, "--output", "{}")
        self.output(name)
        self.assertIn("succeeded", message())

    def test_sample_athena_query(self):
        self.assertIn("ResultSet", self.sample("sfn-athena-query")["GetQueryResults"])

    def test_sample_athena_glue(self):
        found = self.sample("step-functions-athena-glue-sam/athenaquery.asl.json")
        self.assertEqual(found["QueryExecution"]["Status"]["State"], "SUCCEEDED")

    def test_sample_web_contact_form(self):
        self.table("forms", "formId")
        self.sample("web-contact-form-processor-tf/statemachines/statemachine.asl.json",
                    {"message": "Hello"}, DDBTable="forms", TopicName=self.topic("forms")[0])
        self.assertEqual(self.sdk("dynamodb:scan", TableName="forms")["Count"], 1)

    def test_sample_csv_iterator_child(self):
        self.table("videos")
        row = {"Content": "a", "VideoPublishTime": "b", "VideoTitle": "c", "Views": "7"}
        self.sample("distributed-map-csv-iterator/sam/child-statemachine.asl.json",
                    {"StatePayload": row}, MetadataTable="videos")  # fmt: skip
        items = self.sdk("dynamodb:scan", TableName="videos")["Items"]
        self.assertEqual(items[0]["Views"], {"N": "7"})

    def test_sample_script_generator(self):
        bucket = "bucket-776177632559-us-east-1-transcript-results"
        self.bucket(bucket)
        self.sdk("s3:putObject", Bucket=bucket, Key="temp.json",  # moto transcribes nothing
                 Body={"results": {"transcripts": [{"transcript": "Hello"}]}})  # fmt: skip
        detail = {"bucket": {"name": "b"}, "object": {"key": "k"}}
        self.sample("script-generator", {"detail": detail})
        self.assertIn("Hello", self.sdk("s3:getObject", Bucket=bucket, Key="script.txt")["Body"])

    def test_sample_simple_retry(self):
        self.bucket("ExampleS3Bucket")
        self.sdk("s3:putObject", Bucket="ExampleS3Bucket", Key="MyData", Body=7)
        self.assertEqual(self.sample("simple-retry")["Body"], "7")

    def test_sample_pipeline_notifications(self):
        arn, message = self.topic("pipelines")
        detail = {"pipelineArn": "arn/train", "executionStartTime": 1, "executionEndTime": 2}
        self.sample("sagemaker-pipeline-notifications-cdk/python", {"detail": detail}, topicArn=arn)
        self.assertIn("Pipeline, train, started at 1", message())

    def test_sample_endpoint_maintainer(self):
        self.sdk("cloudwatch:putMetricAlarm", AlarmName="e", Namespace="n", MetricName="m",
                 Period=60, EvaluationPeriods=1, Threshold=0.5,
                 ComparisonOperator="LessThanThreshold")  # fmt: skip
        self.assertEqual(len(self.sdk("cloudwatch:describeAlarms")["MetricAlarms"]), 1)
        detail = {"EndpointStatus": "DELETED", "EndpointName": "e"}
        self.sample("sagemaker-endpoint-maintainer", {"source": "aws.sagemaker", "detail": detail})
        self.assertEqual(self.sdk("cloudwatch:describeAlarms").get("MetricAlarms", []), [])

    def test_sample_synchronous_job(self):
        self.aws.forward("POST", "/moto-api/config", b'{"batch": {"use_docker": false}}',
                         {"Content-Type": "application/json"})  # fmt: skip
        role = self.sdk("iam:createRole", RoleName="b", AssumeRolePolicyDocument={})["Role"]["Arn"]
        place = self.sdk("batch:createComputeEnvironment", ComputeEnvironmentName="env",
                         Type="UNMANAGED", State="ENABLED", ServiceRole=role)  # fmt: skip
        order = [{"Order": 1, "ComputeEnvironment": place["ComputeEnvironmentArn"]}]
        self.sdk("batch:createJobQueue", JobQueueName="q", State="ENABLED", Priority=1,
                 ComputeEnvironmentOrder=order)  # fmt: skip
        self.sdk("batch:registerJobDefinition", JobDefinitionName="d", Type="container",
                 ContainerProperties={"Image": "busybox", "Vcpus": 1, "Memory": 128})  # fmt: skip
        arn, message = self.topic("jobs")
        self.sample("synchronous-job", jobQueueArn="q", jobDefinitionArn="d", TopicArn=arn)
        self.assertIn("succeeded", message())


def fetch():
    folder = f"{ROOT}/.cache/step-functions-samples-{COMMIT[:8]}"
    if not os.path.isdir(folder):
        subprocess.run(["git", "clone", "-q", REPOSITORY, folder + ".new"], check=True)
        subprocess.run(["git", "-C", folder + ".new", "checkout", "-q", COMMIT], check=True)
        os.rename(folder + ".new", folder)
    return folder


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--source", metavar="DIR", help="a copy of the collection [clones it]")
    parser.add_argument("--quick", action="store_true", help="do not run the samples")
    arguments = parser.parse_args()
    Collection.source = os.path.abspath(arguments.source or fetch())
    names = [name for name in unittest.defaultTestLoader.getTestCaseNames(Collection)
             if not (arguments.quick and name.startswith("test_sample"))]  # fmt: skip
    outcome = unittest.TextTestRunner(verbosity=2).run(unittest.TestSuite(map(Collection, names)))
    results = Collection.results
    results["succeeded"] = max(0, outcome.testsRun - 1 - len(outcome.failures + outcome.errors))
    for group in ("rejected", "unserved"):
        for name, reason in results[group].items():
            print(f"{group}: {name}: {reason[:300]}")
    share = 100 * results["served"] / max(1, results["definitions"])
    print(f"accepted and served: {results['served']} of {results['definitions']} ({share:.0f} %)")
    print(f"succeeded against moto: {results['succeeded']} of {len(names) - 1}")
    os.makedirs(f"{ROOT}/build/bench", exist_ok=True)
    with open(f"{ROOT}/build/bench/samples.json", "w", encoding="utf-8") as file:
        json.dump(results, file, indent=1)


if __name__ == "__main__":
    main()
