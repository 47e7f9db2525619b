apiVersion: infra.tutti.dev/v1
kind: Stack
metadata: {name: hello}
spec:
  parameters: {greeting: Hello}
  resources:
  - name: login
    object:
      apiVersion: v1
      kind: Secret
      metadata: {annotations: {tutti.dev/generate: password}}
  - name: greet
    object:
      apiVersion: batch/v1
      kind: Job
      spec:
        template:
          spec:
            restartPolicy: Never
            containers:
            - name: main
              image: tutti.local/sys:busybox
              command: [echo, "${parameters.greeting}, world"]
              envFrom: [{secretRef: {name: "${login.metadata.name}"}}]
