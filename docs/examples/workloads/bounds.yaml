# Resource quota for a namespace. `kubectl describe quota` shows the usage.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: all
spec:
  hard:
    pods: "20"
    requests.cpu: "2"
    count/jobs.batch: "10"
---
# Defaults for containers that specify no resources.
apiVersion: v1
kind: LimitRange
metadata:
  name: each
spec:
  limits:
  - type: Container
    defaultRequest: {cpu: 20m}
    default: {cpu: 500m}
    max: {cpu: "1"}
