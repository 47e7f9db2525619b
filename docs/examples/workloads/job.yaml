# An indexed Job with four completions, two at a time.
apiVersion: batch/v1
kind: Job
metadata:
  name: parts
spec:
  completions: 4
  parallelism: 2
  completionMode: Indexed
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: main
        image: tutti.local/sys:busybox
        command: [/bin/sh, -c, "echo part $JOB_COMPLETION_INDEX"]
---
# Runs every minute and keeps the last three Jobs.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: minute
spec:
  schedule: "* * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: main
            image: tutti.local/sys:busybox
            command: [/bin/sh, -c, date]
