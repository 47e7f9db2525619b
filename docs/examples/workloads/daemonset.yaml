# One pod on each node.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: watcher
spec:
  selector:
    matchLabels: {app: watcher}
  template:
    metadata:
      labels: {app: watcher}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: tutti.local/sys:busybox
        command: [/bin/sh, -c, "while true; do cat /proc/loadavg; sleep 10; done"]
