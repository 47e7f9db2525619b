# A database, two application servers and a web tier. Each depends on the one before.
apiVersion: infra.tutti.dev/v1
kind: Stack
metadata:
  name: staging
spec:
  resources:
  - name: database
    object:
      apiVersion: infra.tutti.dev/v1
      kind: Server
      metadata: {name: database}
      spec:
        provider: simulated
        settings: {size: large, bootSeconds: "100"}
  - name: app
    dependsOn: [database]
    object:
      apiVersion: infra.tutti.dev/v1
      kind: ServerPool
      metadata: {name: app}
      spec:
        replicas: 2
        server:
          provider: simulated
          settings: {size: small, bootSeconds: "60"}
  - name: web
    dependsOn: [app]
    object:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 2
        selector: {matchLabels: {app: web}}
        template:
          metadata: {labels: {app: web}}
          spec:
            terminationGracePeriodSeconds: 1
            containers:
            - name: web
              image: tutti.local/sys:busybox
              command: [httpd, -f, -p, "8080"]
              resources: {requests: {cpu: 100m, memory: 64Mi}}
              readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
