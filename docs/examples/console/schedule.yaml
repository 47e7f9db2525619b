# A test environment that runs only during office hours.
apiVersion: v1
kind: Namespace
metadata: {name: staging}
---
apiVersion: infra.tutti.dev/v1
kind: ServerPool
metadata: {name: test-runners, namespace: staging}
spec:
  replicas: 3
  server: {provider: simulated, settings: {size: large, bootSeconds: "0"}}
---
apiVersion: cost.tutti.dev/v1
kind: Schedule
metadata: {name: office-hours, namespace: staging}
spec:
  timeZone: Europe/Berlin
  windows:
  - {days: [Mon, Tue, Wed, Thu, Fri], start: "08:00", end: "18:00"}
  targets:
  - selector: {}
    kinds: [ServerPool]
