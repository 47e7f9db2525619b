# Three replicas of a small web server that serves one ConfigMap.
#
#   tuttictl apply -f docs/examples/hello/
#   curl http://127.0.0.1:8080/        (8081 and 8082 for the other two copies)
#
# The pods use the network of their host, so each copy takes the first free port of 8080-8099.
apiVersion: v1
kind: ConfigMap
metadata:
  name: hello
  labels:
    app: hello
data:
  greeting: "Hello from tutti: everybody together."
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hello
  labels:
    app: hello
spec:
  replicas: 3
  selector:
    matchLabels:
      app: hello
  template:
    metadata:
      labels:
        app: hello
    spec:
      hostNetwork: true
      terminationGracePeriodSeconds: 2
      tolerations: # a pod on an unreachable node is replaced after 5 s, not after 300 s
      - key: node.kubernetes.io/unreachable
        operator: Exists
        effect: NoExecute
        tolerationSeconds: 5
      containers:
      - name: web
        image: tutti.local/sys:busybox
        imagePullPolicy: Never
        command: ["/bin/sh", "-c"]
        args:
        - |
          mkdir -p /www
          for port in $(seq 8080 8099); do
            {
              cat /config/greeting; echo
              echo "pod $POD_NAME on node $NODE_NAME, port $port"
            } > /www/index.html
            echo "trying port $port"
            httpd -f -v -p "127.0.0.1:$port" -h /www && exit 0
          done
          echo "no free port between 8080 and 8099" >&2
          exit 1
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: NODE_NAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        resources:
          requests:
            cpu: 10m
            memory: 8Mi
          limits:
            memory: 64Mi
        volumeMounts:
        - name: config
          mountPath: /config
          readOnly: true
      volumes:
      - name: config
        configMap:
          name: hello
