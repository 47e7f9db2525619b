# A web application that stores each request in PostgreSQL, as a user that tutti creates for it.
# governance.py fills in the database's address and creates the Secret shop-db-issuer.
apiVersion: secrets.tutti.dev/v1
kind: CredentialSource
metadata: {name: shop-db}
spec:
  namespaces: [shop]
  ttl: 1m
  maxTtl: 1h
  secretRef: {namespace: kube-system, name: shop-db-issuer}
  postgres: {host: $DB_HOST, port: $DB_PORT, database: shop, role: shop, sslMode: Require}
---
apiVersion: secrets.tutti.dev/v1
kind: CredentialClaim
metadata: {name: db, namespace: shop}
spec:
  sourceName: shop-db
  consumerRef: {kind: Deployment, name: web}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: web, namespace: shop}
data:
  # The example downloads no image, so the program borrows psql from the node.
  index.cgi: |
    #!/bin/sh
    if user=$(chroot /node "$PSQL" -XAtq "$DATABASE_URL" \
        -c 'INSERT INTO orders DEFAULT VALUES RETURNING session_user' 2>&1); then
      printf 'Content-Type: text/plain\r\n\r\n%s' "$user"
    else
      printf 'Status: 500 Failed\r\n\r\n%s' "$user"
    fi
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec:
  type: NodePort
  selector: {app: web}
  ports: [{port: 80, nodePort: 30080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  replicas: 2
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      terminationGracePeriodSeconds: 8
      containers:
      - name: web
        image: busybox:1.36
        command: [sh, -c, ln -s usr/lib usr/lib64 /node; exec httpd -f -h /srv]
        env:
        - {name: PSQL, value: $PSQL_PATH}
        - name: DATABASE_URL
          valueFrom:
            secretKeyRef: {name: db, key: uri}
        readinessProbe: # a pod is ready only if its credential works
          httpGet: {port: 80}
          periodSeconds: 1
          timeoutSeconds: 10
        lifecycle: # lets requests finish on a pod that the rolling update removes
          preStop: {exec: {command: [sleep, "5"]}}
        volumeMounts:
        - {name: programs, mountPath: /srv/cgi-bin}
        - {name: node, mountPath: /node/usr, readOnly: true}
      volumes:
      - name: programs
        configMap: {name: web, defaultMode: 0555}
      - name: node
        hostPath: {path: /usr}
