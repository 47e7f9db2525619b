# The Stack in the README's screenshots (./dev screenshots): machines, a workflow and containers.
# It never becomes ready, because `search` requests more CPU than any node has. The provider
# `simulated` is that of ../office-hours.
apiVersion: infra.tutti.dev/v1
kind: Stack
metadata: {name: shop}
spec:
  resources:
  - name: database
    object:
      apiVersion: infra.tutti.dev/v1
      kind: Server
      metadata: {name: database}
      spec: {provider: simulated, settings: {size: large, bootSeconds: "0"}}
  - name: cache
    object:
      apiVersion: infra.tutti.dev/v1
      kind: Server
      metadata: {name: cache}
      spec: {provider: simulated, settings: {size: small, bootSeconds: "0"}}
  - name: credentials
    object:
      apiVersion: v1
      kind: Secret
      metadata: {name: credentials, annotations: {tutti.dev/generate: password}}
  - name: migration
    object:
      apiVersion: workflow.tutti.dev/v1
      kind: StateMachine
      metadata: {name: migration}
      spec:
        definition: '{"StartAt": "Migrate", "States": {"Migrate": {"Type": "Succeed"}}}'
  - name: migrate
    dependsOn: [database, credentials]
    object:
      apiVersion: workflow.tutti.dev/v1
      kind: Execution
      metadata: {name: migrate}
      spec: {stateMachine: "${migration.metadata.name}"}
  - name: settings
    object:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: settings}
      data: {database: "${database.status.address}", cache: "${cache.status.address}"}
  - name: api
    dependsOn: [migrate, settings]
    object:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: api}
      spec:
        replicas: 2
        selector: {matchLabels: {app: api}}
        template:
          metadata: {labels: {app: api}}
          spec:
            containers:
            - name: api
              image: tutti.local/sys:busybox
              command: [sh, -c, 'echo "api listens on port 8080"; exec httpd -f -v -p 8080']
              resources: {requests: {cpu: 100m, memory: 64Mi}}
  - name: api-service
    dependsOn: [api]
    object:
      apiVersion: v1
      kind: Service
      metadata: {name: api}
      spec: {selector: {app: api}, ports: [{port: 80, targetPort: 8080}]}
  - name: search
    dependsOn: [settings]
    object:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: search}
      spec:
        replicas: 2
        selector: {matchLabels: {app: search}}
        template:
          metadata: {labels: {app: search}}
          spec:
            containers:
            - name: search
              image: tutti.local/sys:busybox
              command: [sh, -c, 'echo "search listens on port 8080"; exec httpd -f -v -p 8080']
              resources: {requests: {cpu: 256, memory: 64Mi}}
  - name: web
    dependsOn: [api-service, search]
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
            containers:
            - name: web
              image: tutti.local/sys:busybox
              command: [sh, -c, 'echo "web listens on port 8080"; exec httpd -f -v -p 8080']
              resources: {requests: {cpu: 100m, memory: 64Mi}}
  - name: web-service
    dependsOn: [web]
    object:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
