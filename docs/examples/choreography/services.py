"""The services of the shop, written with the CloudEvents SDK for Python.

Usage: services.py PORT ORDER_COUNT, with SERVERS, CA_FILE, TOKEN and MAILBOX in the environment.

An event can arrive twice. Each service derives the ID of its own event from the order, so the
Topic ignores a repetition. It responds only after it has published, so a crash causes a retry.
"""
import http.client
import http.server
import itertools
import json
import os
import pathlib
import ssl
import sys
import threading
import time
import urllib.error
import urllib.request

from cloudevents.core.bindings.http import (
    HTTPMessage,
    from_http_event,
    to_binary_event,
    to_structured_event,
)
from cloudevents.core.v1.event import CloudEvent

TLS = ssl.create_default_context(cafile=os.environ["CA_FILE"])
API = "/apis/events.tutti.dev/v1/namespaces/default"


def call(path, message=None):
    """Sends a POST, or a GET without a message, and tries the servers in turn until one accepts."""
    headers = {"Authorization": f"Bearer {os.environ['TOKEN']}"}
    headers.update(message.headers if message else {})
    for server in itertools.cycle(os.environ["SERVERS"].split()):
        request = urllib.request.Request(server + API + path, message and message.body, headers)
        try:
            with urllib.request.urlopen(request, timeout=15, context=TLS) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            if error.code != 429 and error.code < 500:
                raise
        except (OSError, http.client.HTTPException):
            pass  # the server is down
        time.sleep(0.1)


def new_event(source, kind, order, data, **extensions):
    attributes = {"source": source, "type": kind, "id": f"{order}/{kind}", "subject": order,
                  "datacontenttype": "application/json", **extensions}  # fmt: skip
    return CloudEvent(attributes, data)


def stock(event):
    return "stock.reserved" if event.get_type() == "order.placed" else "stock.released"


def payment(event):
    return "payment.captured" if event.get_data()["total"] <= 1000 else "payment.declined"


def shipping(_):
    return "order.shipped"


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        event = from_http_event(HTTPMessage(dict(self.headers), body))
        service = {"/stock": stock, "/payment": payment, "/shipping": shipping}[self.path]
        # Copying the hop count lets tutti stop a loop among the services.
        reply = new_event(self.path, service(event), event.get_subject(), event.get_data(),
                          tuttihops=event.get_extension("tuttihops"))  # fmt: skip
        call("/topics/orders/publish", to_binary_event(reply))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def mail():
    while True:
        pulled = call("/subscriptions/mail/pull?waitSeconds=10")
        for event in pulled["events"]:
            pathlib.Path(os.environ["MAILBOX"], f"{event['subject']}.{event['type']}").touch()
        call(f"/subscriptions/mail/ack?receipt={pulled['receipt']}", HTTPMessage({}, b""))


def shop(count):
    """Places the orders. Every fifth is too expensive for its customer's card."""
    for number in range(1, count + 1):
        data = {"item": "lamp", "total": 5000 if number % 5 == 0 else 40}
        event = new_event("/shop", "order.placed", f"order-{number}", data)
        call("/topics/orders/publish", to_structured_event(event))
        time.sleep(0.2)


if __name__ == "__main__":
    with http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler) as endpoint:
        endpoint.handle_error = lambda *_: None  # a killed server resets its connections
        threading.Thread(target=mail, daemon=True).start()
        threading.Thread(target=shop, args=(int(sys.argv[2]),), daemon=True).start()
        endpoint.serve_forever()
