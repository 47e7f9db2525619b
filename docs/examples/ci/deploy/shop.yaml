# Removing a resource from a Stack deletes its object, and the plan shows that deletion.
apiVersion: infra.tutti.dev/v1
kind: Stack
metadata: {name: shop}
spec:
  resources:
    - name: settings
      object:
        apiVersion: v1
        kind: ConfigMap
        metadata: {name: settings}
        data: {greeting: hello}
    - name: web
      object:
        apiVersion: v1
        kind: Service
        metadata: {name: web}
        spec:
          selector: {app: web}
          ports: [{port: 80}]
