# Data that outlives its pod: after `kubectl delete pod notes-0`, the new pod finds the same file.
# The data remains until the claim notes-notes-0 is deleted.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: notes
spec:
  selector:
    matchLabels: {app: notes}
  template:
    metadata:
      labels: {app: notes}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: main
        image: tutti.local/sys:busybox
        command: [/bin/sh, -c, "date >> /notes/starts; cat /notes/starts; while true; do sleep 1; done"]
        volumeMounts:
        - {name: notes, mountPath: /notes}
  volumeClaimTemplates:
  - metadata:
      name: notes
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 10Mi}
