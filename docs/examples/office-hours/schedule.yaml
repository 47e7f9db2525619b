apiVersion: cost.tutti.dev/v1
kind: Schedule
metadata:
  name: office-hours
spec:
  timeZone: Europe/Berlin
  windows:
  - {days: [Mon, Tue, Wed, Thu, Fri], start: "08:00", end: "18:00"}
  targets:
  - selector: {}
    kinds: [Stack]
