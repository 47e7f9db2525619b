#!/usr/bin/env python3
"""Plays the week of docs/examples/office-hours/run, and fails unless it went as promised.

The clock jumps over the hours in which nothing is due, runs fast before 08:00 and while machines
boot, and runs at its normal speed whenever tutti or the node has work to do. The results therefore
hardly depend on the speed of the host.

Usage: week.py DIRECTORY
"""
import datetime
import http.client
import json
import os
import pathlib
import ssl
import subprocess
import sys
import time
import zoneinfo

HERE = pathlib.Path(__file__).resolve().parent
WORK = pathlib.Path(sys.argv[1])
ZONE = zoneinfo.ZoneInfo("Europe/Berlin")
INFRA = "/apis/infra.tutti.dev/v1/namespaces/default"
TIERS = {"database": f"{INFRA}/servers/database", "app": f"{INFRA}/serverpools/app",
         "web": "/apis/apps/v1/namespaces/default/deployments/web"}  # fmt: skip
TICK_S = 0.04  # real time between two steps of the clock
STEP_S = 3  # simulated time that one step adds
HANG_S = 120
TOLERANCE_S = 60  # between the ledger and the provider, per machine and week


class Week:
    def __init__(self):
        context = ssl.create_default_context(cafile=WORK / "cluster/ca.crt")
        context.load_cert_chain(WORK / "cluster/admin.crt", WORK / "cluster/admin.key")
        self.api = http.client.HTTPSConnection("127.0.0.1", 15701, timeout=HANG_S, context=context)
        self.offset = 0.0
        self.phases = {}

    def get(self, path):
        self.api.request("GET", path)
        response = self.api.getresponse()
        body = json.load(response)
        return {} if response.status == 404 else body

    def now(self):
        return time.time() + self.offset

    def jump(self, to):
        self.offset += max(0, to - self.now())
        (WORK / "machines/clock.new").write_text(f"+{self.offset:.3f}\n")
        os.replace(WORK / "machines/clock.new", WORK / "machines/clock")

    def say(self, text):
        when = datetime.datetime.fromtimestamp(self.now(), ZONE)
        print(f"{when:%a %H:%M:%S}  {text}", flush=True)

    def observe(self):
        """Prints the tiers whose phase has changed, and returns the status of each tier."""
        tiers = {name: self.get(path).get("status", {}) for name, path in TIERS.items()}
        for name, status in tiers.items():
            phase = status.get("scaling", {}).get("phase", "Running")
            if self.phases.setdefault(name, phase) != phase:
                self.say(f"{name:9} {phase}")
            self.phases[name] = phase
        return tiers

    def idle_until(self):
        """Returns the time until which everything only waits for the clock, which may be now."""
        boots = [m["readyAt"] for m in machines() if len(m["switches"]) % 2
                 and m["readyAt"] > self.now()]  # fmt: skip
        starting = [s for s in self.get(f"{INFRA}/servers")["items"]
                    if s["status"].get("powerState", "Starting") == "Starting"]  # fmt: skip
        if boots and len(boots) == len(starting):
            return min(boots)
        is_busy = starting or {"Starting", "Stopping"} & set(self.phases.values())
        return self.now() if is_busy else float("inf")

    def play(self, what, is_done, limit=float("inf")):
        """Advances the clock, but skips no time after `limit`, until is_done(tiers)."""
        deadline = time.monotonic() + HANG_S
        while not is_done(self.observe()):
            if time.monotonic() > deadline:
                subprocess.run(["tuttictl", "why", "stack/staging"], check=False)
                sys.exit(f"timed out waiting until {what}: {self.phases}")
            step = STEP_S if limit - self.now() > 20 else STEP_S / 4
            self.jump(min(self.now() + step, self.idle_until(), limit))
            time.sleep(TICK_S)

    def stop(self):
        self.play("all tiers stop", lambda _: set(self.phases.values()) == {"Stopped"}, limit=0)

    def work_day(self, day):
        opening = day.replace(hour=8).timestamp()
        self.jump(opening - 600)
        if any(len(machine["switches"]) % 2 for machine in machines()):
            sys.exit("a machine is on before it is needed")
        self.play("08:00", lambda _: self.now() >= opening, limit=opening)
        if not is_ready(self.observe()):
            sys.exit(f"not ready at 08:00 on {day:%A}: {self.phases}")
        self.say("everything is ready")
        self.jump(day.replace(hour=18).timestamp())
        self.stop()

    def check_ledger(self, start, end):
        period = [f"{day.astimezone(datetime.timezone.utc):%FT%TZ}" for day in (start, end)]
        show("cost", "savings", "--since", period[0], "--until", period[1])
        report = self.get(f"/tutti/v1/cost?view=savings&namespace=default"
                          f"&since={period[0]}&until={period[1]}")  # fmt: skip
        ledger = {group["name"]: group["runningSeconds"] for group in report["groups"]}
        print(f"\n{'MACHINE':14}{'LEDGER':>10}{'PROVIDER':>12}")
        for machine in sorted(machines(), key=lambda machine: machine["name"]):
            times = [max(switch, start.timestamp()) for switch in machine["switches"]]
            billed, booked = sum(times[1::2]) - sum(times[::2]), ledger[f"Server/{machine['name']}"]
            print(f"{machine['name']:14}{booked / 3600:8.3f} h{billed / 3600:10.3f} h")
            if abs(booked - billed) > TOLERANCE_S:
                sys.exit("the ledger does not match the provider's record")
        print(f"\nsaved {report['total']['savedPercent']} % of the cost of running all week")
        if report["total"]["savedPercent"] < 70:
            sys.exit("expected to save at least 70 %")


def machines():
    return [json.loads(path.read_text()) for path in (WORK / "machines").glob("*.json")]


def is_ready(tiers):
    return (tiers["database"].get("powerState"), tiers["app"].get("serving"),
            tiers["web"].get("readyReplicas")) == ("Running", 2, 2)  # fmt: skip


def show(*words):
    print("\n$ tuttictl", *words, flush=True)
    subprocess.run(["tuttictl", *words], check=True, cwd=HERE)


def main():
    week = Week()
    today = datetime.datetime.now(ZONE).replace(hour=0, minute=0, second=0, microsecond=0)
    sunday = today + datetime.timedelta(days=7 - (today.weekday() + 1) % 7)
    days = [sunday + datetime.timedelta(days=i) for i in range(1, 9)]
    week.jump(sunday.replace(hour=20).timestamp())
    show("apply", "-f", "prices.yaml", "-f", "staging.yaml")
    week.play("the machines are up", lambda tiers: tiers["app"].get("serving") == 2)
    week.play("the web tier is up", is_ready, limit=0)
    show("apply", "-f", "schedule.yaml")
    week.stop()
    show("why", "server/database")
    for day in days[:5]:
        print()
        week.work_day(day)
    week.jump(days[7].timestamp())
    week.check_ledger(days[0], days[7])


main()
