# Two pods with stable names, db-0 and db-1, reachable as db-0.db and db-1.db.
apiVersion: v1
kind: Service
metadata:
  name: db
spec:
  clusterIP: None
  selector: {app: db}
  ports:
  - port: 8080
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: db
spec:
  serviceName: db
  replicas: 2
  selector:
    matchLabels: {app: db}
  template:
    metadata:
      labels: {app: db}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: tutti.local/sys:busybox
        env:
        - name: NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        command: [/bin/sh, -c, "echo $NAME > /tmp/name; while true; do sleep 1; done"]
        readinessProbe:
          exec: {command: [test, -s, /tmp/name]}
          periodSeconds: 1
---
# `kubectl drain` evicts one pod at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: db
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: db}
