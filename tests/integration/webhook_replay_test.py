#!/usr/bin/env python3
"""Tests that a webhook's response stays valid while time passes and other objects change.

Usage: webhook_replay_test.py [unittest arguments]
"""
import json
import os
import time
import unittest

import webhooks_test
from api_versions_test import autoscaler, collection, manifest, path
from cluster import Cluster, free_ports, run_tests, wait_for


def objects(name):
    """Returns objects in which admission records an author or allocates values."""
    definition = json.dumps({"StartAt": "A", "States": {"A": {"Type": "Succeed"}}})
    return [
        autoscaler("v2", name),
        manifest("workflow.tutti.dev/v1", "StateMachine", name, spec={"definition": definition}),
        manifest("v1", "Service", name, spec={"type": "NodePort", "ports": [{"port": 80}]}),
    ]


class WebhookReplay(unittest.TestCase):
    register = webhooks_test.Webhooks.register

    def setUp(self):
        (port,) = free_ports(1)
        self.webhook = webhooks_test.Webhook(port)
        self.cluster = self.enterContext(Cluster(1, options=["--egress", f"127.0.0.1:{port}"]))

    def create(self, obj):
        with self.cluster.pooled_client() as client:
            response = client.call("POST", collection(obj), obj)
        self.assertEqual(response.code, 201, response.text)

    def test_unrelated_writes_repeat_no_call(self):
        self.webhook.touch = lambda review: self.create(manifest("v1", "ConfigMap", review["uid"]))
        kinds = ["horizontalpodautoscalers", "statemachines", "services", "stacks"]
        self.register("validating", "/touch", kinds, ["CREATE"])
        resources = [{"name": f"r{i}", "object": obj} for i, obj in enumerate(objects("managed"))]
        stack = manifest("infra.tutti.dev/v1", "Stack", "direct", spec={"resources": resources})
        for obj in objects("direct") + [stack]:
            self.create(obj)
        with self.cluster.client() as client:
            for obj in objects("managed"):
                wait_for(path(obj), lambda url=path(obj): client.call("GET", url).code == 200)
        names = [review["name"] for review in self.webhook.requests_to("/touch")]
        self.assertEqual(names.count("direct"), 4)

    @unittest.skipUnless(os.environ.get("TT_FULL"), "takes 11 s; run ./dev test --full")
    def test_a_slow_webhook_leaves_time_for_the_commit(self):
        self.webhook.touch = lambda _: time.sleep(11)  # longer than the commit timeout
        self.register("validating", "/touch", ["secrets"], timeoutSeconds=30)
        self.create(manifest("v1", "Secret", "slow"))


if __name__ == "__main__":
    run_tests(__doc__)
