# The application that placement.yaml places on the sites: a web server and its page.
apiVersion: v1
kind: ConfigMap
metadata:
  name: hello
  labels: {app: hello}
data:
  index.html: Hello from tutti
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hello
  labels: {app: hello}
spec:
  replicas: 0 # none run on the hub; the Placement sets the replicas of each site
  selector:
    matchLabels: {app: hello}
  template:
    metadata:
      labels: {app: hello}
    spec:
      terminationGracePeriodSeconds: 2
      containers:
      - name: web
        image: tutti.local/sys:busybox
        command: [sh, -c, 'echo "$(hostname) listens on port 8080"; exec httpd -f -p 8080 -h /www']
        resources:
          requests: {cpu: 10m, memory: 8Mi}
          limits: {memory: 64Mi}
        volumeMounts: [{name: page, mountPath: /www}]
      volumes: [{name: page, configMap: {name: hello}}]
