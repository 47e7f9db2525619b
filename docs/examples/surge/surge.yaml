# A web server that has no pods while it is unused, and up to six under load.
#
#   kubectl apply -f surge.yaml
#   curl http://NODE:30080/                                  on any node
#
# The idle time and the stabilization window are short so that the example ends soon. Both default
# to five minutes.
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data:
  index.cgi: |
    #!/bin/sh
    i=0; while [ $i -lt 2000 ]; do i=$((i + 1)); done # each request costs some CPU time
    printf 'Content-Type: text/plain\r\n\r\nserved by %s\n' "$(hostname)"
---
apiVersion: v1
kind: Service
metadata:
  name: web
  annotations: {cost.tutti.dev/idle-seconds: "6"}
spec:
  type: NodePort
  selector: {app: web}
  ports: [{port: 80, nodePort: 30080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      terminationGracePeriodSeconds: 5
      containers:
      - name: web
        image: busybox:1.36
        command: [httpd, -f, -h, /srv]
        ports: [{containerPort: 80}]
        resources:
          requests: {cpu: 100m, memory: 16Mi}
        readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 1}
        lifecycle: # lets requests finish on a pod that a scale-in removes
          preStop: {exec: {command: [sleep, "2"]}}
        volumeMounts: [{name: programs, mountPath: /srv/cgi-bin}]
      volumes:
      - name: programs
        configMap: {name: web, defaultMode: 0555}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  minReplicas: 0
  maxReplicas: 6
  metrics:
  - type: Resource
    resource:
      name: cpu
      target: {type: Utilization, averageUtilization: 50}
  behavior:
    scaleDown: {stabilizationWindowSeconds: 5}
