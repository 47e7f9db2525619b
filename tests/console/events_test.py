#!/usr/bin/env python3
"""Tests the pages of Topics, Subscriptions, dead letters and the event graph.

Usage: events_test.py [unittest arguments]
"""
import json

from browser import MARKUP, ConsoleTest, main

PASS = json.dumps({"StartAt": "A", "States": {"A": {"Type": "Pass", "End": True}}})


def manifest(kind, name, group="events", **spec):
    return {"apiVersion": f"{group}.tutti.dev/v1", "kind": kind, "metadata": {"name": name},
            "spec": spec}  # fmt: skip


def subscription(name, takes, target, emits=None, **conditions):
    return manifest("Subscription", name, topic="orders", target=target,
                    filter={"pattern": {"type": [takes]}, **conditions},
                    emits=[{"topic": "orders", "type": emits}] if emits else [])  # fmt: skip


class Events(ConsoleTest):
    def test_from_the_lag_to_a_redrive_and_the_graph(self):
        browser, review = self.browser, {"workflow": {"stateMachine": "review"}}
        self.apply(manifest("Topic", "orders"),
                   manifest("StateMachine", "review", "workflow", definition=PASS),
                   subscription("billing", "order.placed", {"service": {"name": "billing"}}),
                   subscription("retry", "order.failed", {"pull": True}, "order.failed"),
                   subscription("review", "order.placed", review,
                                when="event.data.total > 9"))  # fmt: skip
        for name, data in ("order-1", {"total": 40}), ("order-2", {"note": MARKUP}):
            self.cluster.ctl("events", "publish", "orders", "--type", "order.placed", "--id", name,
                             "--subject", name, "-d", json.dumps(data))  # fmt: skip
        browser.open("/events")
        browser.wait_text("TargetNotFound")
        browser.wait_js("return document.querySelector('tbody tr').cells[4].innerText === '2'")
        browser.control("1 dead letters of review")
        browser.check_page("events-subscriptions")
        browser.click("1 dead letters of review")
        browser.wait_text("spec.filter.when")
        browser.check_page("events-dead-letters")
        self.apply(subscription("review", "order.placed", review, when="true"))
        browser.click("Redrive")
        browser.click("Redrive")
        browser.wait_text("No dead letters")

        browser.go("/events/topics")
        browser.click("orders")
        browser.wait_text("order-2")
        browser.js("document.querySelector('tbody tr').click()")
        browser.wait_text("Filtered out")
        browser.check_page("events-topic")

        browser.go("/events/graph?node=Topic/orders")
        browser.wait_text("events may circulate: Subscription/retry")
        browser.wait_text("order.failed, order.placed")
        browser.check_page("events-graph")


if __name__ == "__main__":
    main(__doc__)
