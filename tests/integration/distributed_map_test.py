"""Tests distributed Map against moto: readers, batches, results, failures and Map Runs."""
import csv
import io
import json

from aws_tasks_test import FLOW, STATES, Workflows
from cluster import HANG_S, run_tests, wait_for
from states_server import StatesCase

ECHO = {"P": {"Type": "Pass", "End": True}}
FAIL_ON_7 = {
    "P": {"Type": "Choice", "Default": "S",
          "Choices": [{"Variable": "$", "NumericEquals": 7, "Next": "F"}]},
    "F": {"Type": "Fail", "Error": "Seven", "Cause": "unlucky"}, "S": {"Type": "Succeed"}}
WRITER = {"Resource": STATES + "s3:putObject", "Parameters": {"Bucket": "data", "Prefix": "out"}}


def mapping(states=None, **fields):
    processor = {"ProcessorConfig": {"Mode": "DISTRIBUTED", "ExecutionType": "STANDARD"},
                 "StartAt": "P", "States": states or ECHO}  # fmt: skip
    return {"StartAt": "M",
            "States": {"M": {"Type": "Map", "ItemProcessor": processor, "End": True, **fields}}}


def reader(key, kind, **config):
    return {"Resource": STATES + "s3:getObject", "Parameters": {"Bucket": "data", "Key": key},
            "ReaderConfig": {"InputType": kind, **config}}  # fmt: skip


class S3(Workflows):
    def setUp(self):
        if "has_bucket" not in vars(type(self)):
            self.sdk("s3:createBucket", Bucket="data",
                     CreateBucketConfiguration={"LocationConstraint": "eu-central-1"})  # fmt: skip
            type(self).has_bucket = True

    def put(self, key, text):
        self.aws.request("s3", "PUT", f"/data/{key}", text.encode())

    def read(self, key):
        return self.sdk("s3:getObject", Bucket="data", Key=key)["Body"]

    def items(self, text, kind, **config):
        self.put("file", text)
        return self.output(self.start(mapping(ItemReader=reader("file", kind, **config))))

    def failure(self, definition):
        status = self.end(self.start(definition))
        return status.get("error"), status.get("cause", "")

    def results(self, output, status):
        manifest = json.loads(self.read(output["ResultWriterDetails"]["Key"]))
        self.assertEqual(manifest["MapRunArn"], output["MapRunArn"])
        return [self.read(one["Key"]) for one in manifest["ResultFiles"][status]]

    def test_files_that_span_ranges(self):
        rows = [{"n": str(n), "text": f'ü€ "{n}",\r\n]' * 9} for n in range(400)]
        rows[200]["text"] = "€" * 14000  # longer than a range
        text = io.StringIO()
        writer = csv.DictWriter(text, ["n", "text"])
        writer.writeheader()
        writer.writerows(rows)
        self.assertEqual(self.items("\ufeff" + text.getvalue(), "CSV"), rows)
        self.assertEqual(self.items(json.dumps(rows, ensure_ascii=False, indent=1), "JSON"), rows)
        lines = "\n".join(json.dumps(row, ensure_ascii=False) for row in rows)
        self.assertEqual(self.items(lines, "JSONL", MaxItems=399), rows[:399])

    def test_small_and_bad_files(self):
        self.assertEqual(self.items(" [ ]\n", "JSON"), [])
        self.assertEqual(self.items("", "CSV"), [])
        given = {"CSVHeaderLocation": "GIVEN", "CSVHeaders": ["a", "b"], "CSVDelimiter": "PIPE"}
        self.assertEqual(self.items("1\n2|x\\|y|4", "CSV", **given),
                         [{"a": "1", "b": ""}, {"a": "2", "b": "x|y"}])  # fmt: skip
        self.put("open", "[1, 2")
        for key, cause in (("open", "is not closed"), ("none", "NoSuchKey")):
            error, found = self.failure(mapping(ItemReader=reader(key, "JSON")))
            self.assertEqual(error, "States.ItemReaderFailed")
            self.assertIn(cause, found)

    def test_file_that_changes(self):
        self.put("moving", "n\n" + ("x" * 20000 + "\n") * 5)
        wait = {"P": {"Type": "Task", "Resource": "approval", "End": True}}
        name = self.start(mapping(wait, ItemReader=reader("moving", "CSV"), MaxConcurrency=1))
        wait_for("two ranges are read", lambda: [
            run["items"].get("total") for run in self.status(name).get("mapRuns", {}).values()
        ] == [2], HANG_S)  # fmt: skip
        self.put("moving", "n\n" + "y\n" * 50000)
        self.change(f"{FLOW}/default/executions", name,
                    mapRuns={key: {"maxConcurrency": 9} for key in self.status(name)["mapRuns"]})
        status = self.end(name)
        self.assertEqual(status["error"], "States.ItemReaderFailed")
        self.assertIn("PreconditionFailed", status["cause"])

    def test_listing_in_batches(self):
        keys = [f"list/{n:03}" for n in range(205)]
        for key in keys:
            self.put(key, "abc")
        batches = self.output(self.start(mapping(
            ItemReader={"Resource": STATES + "s3:listObjectsV2",
                        "Parameters": {"Bucket": "data", "Prefix.$": "$.prefix"}},
            ItemBatcher={"MaxItemsPerBatch": 70, "BatchInput": {"from.$": "$.prefix"}},
        ), {"prefix": "list/"}))  # fmt: skip
        self.assertEqual([(len(one["Items"]), one["BatchInput"]) for one in batches],
                         [(size, {"from": "list/"}) for size in (70, 70, 65)])  # fmt: skip
        items = [item for one in batches for item in one["Items"]]
        self.assertEqual([(one["Key"], one["Size"]) for one in items], [(key, 3) for key in keys])
        self.assertTrue(1e9 < items[0]["LastModified"] < 1e10, items[0])

    def test_results_above_the_payload_limit(self):
        self.put("numbers", json.dumps(list(range(2000))))
        name = self.start(mapping(FAIL_ON_7, ItemReader=reader("numbers", "JSON"),
                                  ResultWriter=WRITER, ToleratedFailurePercentage=1))  # fmt: skip
        output = self.output(name)
        files = self.results(output, "SUCCEEDED")
        self.assertGreater(sum(map(len, files)), 256 << 10)
        outputs = sorted(int(one["Output"]) for file in files for one in json.loads(file))
        self.assertEqual(outputs, [n for n in range(2000) if n != 7])
        (failed,) = json.loads(self.results(output, "FAILED")[0])
        self.assertEqual((failed["Input"], failed["Error"]), ("7", "Seven"))
        (run,) = self.status(name)["mapRuns"].values()
        self.assertEqual((run["phase"], run["items"]["resultsWritten"]), ("Succeeded", 2000))

    def test_redrive_repeats_only_the_failed_write(self):
        writer = {**WRITER, "Parameters": {"Bucket": "later"},
                  "WriterConfig": {"Transformation": "COMPACT", "OutputType": "JSONL"}}  # fmt: skip
        name = self.start(mapping(ResultWriter=writer), [1, 2])
        self.assertEqual(self.end(name)["error"], "States.ResultWriterFailed")
        self.sdk("s3:createBucket", Bucket="later",
                 CreateBucketConfiguration={"LocationConstraint": "eu-central-1"})  # fmt: skip
        self.change(f"{FLOW}/default/executions", name, redrive=1)
        wait_for("it succeeds", lambda: self.status(name)["phase"] == "Succeeded", HANG_S)
        key = self.output(name)["ResultWriterDetails"]["Key"]
        key = key.replace("manifest.json", "SUCCEEDED_0.jsonl")
        self.assertEqual(self.sdk("s3:getObject", Bucket="later", Key=key)["Body"], "1\n2\n")

    def test_reader_needs_the_account(self):
        self.create("/api/v1/namespaces/default/serviceaccounts", {"metadata": {"name": "none"}})
        name = self.start(mapping(ItemReader=reader("file", "CSV")), serviceAccountName="none")
        wait_for("it pauses", lambda: "use awsaccounts" in str(self.status(name)), HANG_S)


class MapRuns(StatesCase):
    def test_describe_update_and_list(self):
        good = self.states.good
        activity = good("CreateActivity", name="work")["activityArn"]
        states = {"P": {"Type": "Task", "Resource": activity, "End": True}}
        machine = self.machine("fan", json.dumps(mapping(states, MaxConcurrency=1, Label="Fan")))
        arn = good("StartExecution", stateMachineArn=machine, input="[1,2,3,4]")["executionArn"]
        first = good("GetActivityTask", activityArn=activity)
        (listed,) = good("ListMapRuns", executionArn=arn)["mapRuns"]
        self.assertEqual((listed["executionArn"], listed["stateMachineArn"]), (arn, machine))
        run = listed["mapRunArn"]
        self.assertIn(":mapRun:fan/Fan:", run)

        def progress():
            found = good("DescribeMapRun", mapRunArn=run)
            return found["status"], {k: v for k, v in found["itemCounts"].items() if v}

        self.assertEqual(progress(), ("RUNNING", {"total": 4, "running": 1, "pending": 3}))
        good("UpdateMapRun", mapRunArn=run, maxConcurrency=2, toleratedFailurePercentage=25.5)
        self.assertEqual(good("DescribeMapRun", mapRunArn=run)["toleratedFailurePercentage"], 25.5)
        good("SendTaskFailure", taskToken=first["taskToken"], error="E")
        second = good("GetActivityTask", activityArn=activity)
        # The higher concurrency can start the second item before the failure is counted.
        wait_for("the failure is counted", lambda: progress() == (
            "RUNNING", {"total": 4, "running": 2, "pending": 1, "failed": 1}))  # fmt: skip
        good("SendTaskFailure", taskToken=second["taskToken"], error="E")
        self.assertEqual(self.end(arn, HANG_S)["error"], "States.ExceedToleratedFailureThreshold")
        self.assertEqual(progress(),
                         ("FAILED", {"total": 4, "aborted": 1, "pending": 1, "failed": 2}))
        good("RedriveExecution", executionArn=arn)
        for _ in range(3):
            task = good("GetActivityTask", activityArn=activity)
            good("SendTaskSuccess", taskToken=task["taskToken"], output=task["input"])
        self.assertEqual(len(json.loads(self.end(arn, HANG_S)["output"])), 3)
        self.assertEqual(progress(), ("SUCCEEDED", {"total": 4, "succeeded": 3, "failed": 1}))


if __name__ == "__main__":
    run_tests(__doc__.split("\n", maxsplit=1)[0])
