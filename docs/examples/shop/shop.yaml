# A three-tier shop for any Kubernetes: a frontend, an API, and a database with a persistent volume.
# Each tier finds the next by name, and the API waits for the database.
#
#   openssl req -x509 -newkey rsa:2048 -nodes -keyout tls.key -out tls.crt \
#       -subj /CN=shop.example.com -addext subjectAltName=DNS:shop.example.com
#   kubectl create secret tls shop-tls --cert tls.crt --key tls.key
#   kubectl apply -f shop.yaml
#   curl --cacert tls.crt --resolve shop.example.com:443:NODE https://shop.example.com/
#   curl -d tea http://NODE:30080/cgi-bin/order              without the Ingress
#
# All three are BusyBox's web server with a few lines of shell.
apiVersion: v1
kind: ConfigMap
metadata: {name: db}
data:
  orders: |
    #!/bin/sh
    [ "$REQUEST_METHOD" != POST ] || { head -c "$CONTENT_LENGTH"; echo; } >>/data/orders
    printf 'Content-Type: text/plain\r\n\r\n'
    cat /data/orders 2>/dev/null || true
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  clusterIP: None # one database: its name is its pod's address
  selector: {app: db}
  ports: [{port: 80}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  replicas: 1
  selector:
    matchLabels: {app: db}
  template:
    metadata:
      labels: {app: db}
    spec:
      terminationGracePeriodSeconds: 2
      containers:
      - name: db
        image: busybox:1.36
        command: [httpd, -f, -h, /srv]
        ports: [{containerPort: 80}]
        readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 1}
        volumeMounts:
        - {name: data, mountPath: /data}
        - {name: programs, mountPath: /srv/cgi-bin}
      volumes:
      - name: programs
        configMap: {name: db, defaultMode: 0555}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 16Mi}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: api}
data:
  orders: |
    #!/bin/sh
    if [ "$REQUEST_METHOD" = POST ]; then set -- --post-data "$(head -c "$CONTENT_LENGTH")"; fi
    printf 'Content-Type: text/plain\r\n\r\n'
    wget -q -O - "$@" http://db/cgi-bin/orders
---
apiVersion: v1
kind: Service
metadata: {name: api}
spec:
  selector: {app: api}
  ports: [{port: 80}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: api}
spec:
  replicas: 2
  selector:
    matchLabels: {app: api}
  template:
    metadata:
      labels: {app: api}
    spec:
      terminationGracePeriodSeconds: 5
      initContainers:
      - name: wait-for-db
        image: busybox:1.36
        command: [sh, -c, "until wget -q -O /dev/null http://db/cgi-bin/orders; do sleep 1; done"]
      containers:
      - name: api
        image: busybox:1.36
        command: [httpd, -f, -h, /srv]
        ports: [{containerPort: 80}]
        readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 1}
        lifecycle: # lets in-flight requests finish
          preStop: {exec: {command: [sleep, "2"]}}
        volumeMounts: [{name: programs, mountPath: /srv/cgi-bin}]
      volumes:
      - name: programs
        configMap: {name: api, defaultMode: 0555}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data:
  index.cgi: |
    #!/bin/sh
    orders=$(wget -q -O - http://api/cgi-bin/orders) || { printf 'Status: 502 Bad Gateway\r\n\r\n'; exit; }
    printf 'Content-Type: text/html\r\n\r\n'
    echo "<h1>The shop</h1>"
    echo "$orders" | sed -n 's/&/\&amp;/g; s/</\&lt;/g; s|..*|<li>&</li>|p'
    echo "<p>served by $(hostname)</p>"
  order: |
    #!/bin/sh
    printf 'Content-Type: text/plain\r\n\r\n'
    wget -q -O - --post-data "$(head -c "$CONTENT_LENGTH")" http://api/cgi-bin/orders
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  type: NodePort
  selector: {app: web}
  ports: [{port: 80, nodePort: 30080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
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
        readinessProbe: {tcpSocket: {port: 80}, periodSeconds: 1}
        lifecycle:
          preStop: {exec: {command: [sleep, "2"]}}
        volumeMounts: [{name: programs, mountPath: /srv/cgi-bin}]
      volumes:
      - name: programs
        configMap: {name: web, defaultMode: 0555}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop}
spec:
  tls: [{hosts: [shop.example.com], secretName: shop-tls}]
  rules:
  - host: shop.example.com
    http:
      paths:
      - path: /
        pathType: Prefix
        backend: {service: {name: web, port: {number: 80}}}
