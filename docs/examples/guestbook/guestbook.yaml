# The example of ./dev run: a guestbook with a generated password, a Redis database, two web pods,
# and a workflow that erases the entries after an approval. It needs no registry.
#
#   curl -d 'Ada was here' http://$NODE_IP:30080/
#   tuttictl workflow start erase-guestbook --name erase
#   tuttictl workflow approve erase
apiVersion: infra.tutti.dev/v1
kind: Stack
metadata: {name: guestbook}
spec:
  parameters: {title: Guestbook, replicas: 2}
  resources:
  - name: password
    object:
      apiVersion: v1
      kind: Secret
      metadata:
        name: guestbook-db
        annotations: {tutti.dev/generate: password} # the server generates the value of this key

  - name: db-service
    object:
      apiVersion: v1
      kind: Service
      metadata: {name: guestbook-db}
      spec:
        selector: {app: guestbook-db}
        ports: [{port: 6379}]

  - name: db
    object:
      apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: guestbook-db}
      spec:
        serviceName: ${db-service.metadata.name}
        selector: {matchLabels: {app: guestbook-db}}
        template:
          metadata: {labels: {app: guestbook-db}}
          spec:
            containers:
            - name: redis
              image: tutti.local/sys:redis
              command: [redis-server, --requirepass, $(PASSWORD), --dir, /data, --appendonly, "yes"]
              env:
              - name: PASSWORD
                valueFrom: {secretKeyRef: {name: "${password.metadata.name}", key: password}}
              readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 1}
              volumeMounts: [{name: data, mountPath: /data}]
        volumeClaimTemplates:
        - metadata: {name: data}
          spec:
            accessModes: [ReadWriteOnce]
            resources: {requests: {storage: 16Mi}}

  - name: page
    object:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: guestbook-page}
      data:
        index.cgi: |
          #!/bin/sh
          [ "$REQUEST_METHOD" != POST ] ||
            head -c "$CONTENT_LENGTH" | redis-cli -h "$DATABASE" -x rpush entries >/dev/null
          entries=$(redis-cli -h "$DATABASE" -e lrange entries -20 -1) ||
            { printf 'Status: 502 Bad Gateway\r\n\r\nThe database is unavailable.\n'; exit; }
          printf 'Content-Type: text/plain\r\n\r\n'
          echo "$TITLE, served by $(hostname)"
          echo "$entries" | sed -n 's/^./- &/p'

  - name: web
    dependsOn: [db]
    object:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: guestbook}
      spec:
        replicas: ${parameters.replicas}
        selector: {matchLabels: {app: guestbook}}
        template:
          metadata: {labels: {app: guestbook}}
          spec:
            terminationGracePeriodSeconds: 5
            tolerations: # a pod on an unreachable node is replaced after 5 s, not after 300 s
            - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 5}
            containers:
            - name: web
              image: tutti.local/sys:redis # BusyBox's web server and redis-cli
              command: [httpd, -f, -p, "8080", -h, /srv]
              env:
              - {name: TITLE, value: "${parameters.title}"}
              - {name: DATABASE, value: "${db-service.metadata.name}"}
              - name: REDISCLI_AUTH
                valueFrom: {secretKeyRef: {name: "${password.metadata.name}", key: password}}
              readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1}
              volumeMounts: [{name: page, mountPath: /srv/cgi-bin}]
            volumes:
            - name: page
              configMap: {name: "${page.metadata.name}", defaultMode: 0555}

  - name: service
    object:
      apiVersion: v1
      kind: Service
      metadata: {name: guestbook}
      spec:
        type: NodePort
        selector: {app: guestbook}
        ports: [{port: 80, targetPort: 8080, nodePort: 30080}]

  - name: erase
    dependsOn: [db]
    object:
      apiVersion: workflow.tutti.dev/v1
      kind: StateMachine
      metadata: {name: erase-guestbook}
      spec:
        definition: |
          {
            "StartAt": "Approve",
            "States": {
              "Approve": {
                "Type": "Task", "Resource": "approval", "Next": "Erase",
                "Parameters": {"title": "Erase all entries of the guestbook"}
              },
              "Erase": {
                "Type": "Task", "Resource": "object:create.sync", "ResultPath": null, "End": true,
                "Parameters": {
                  "apiVersion": "batch/v1", "kind": "Job",
                  "metadata": {"name.$": "States.Format('erase-{}', States.UUID())"},
                  "spec": {"ttlSecondsAfterFinished": 300, "template": {"spec": {
                    "restartPolicy": "Never",
                    "containers": [{
                      "name": "erase", "image": "tutti.local/sys:redis",
                      "command": ["redis-cli", "-h", "guestbook-db", "-e", "del", "entries"],
                      "env": [{"name": "REDISCLI_AUTH", "valueFrom":
                        {"secretKeyRef": {"name": "guestbook-db", "key": "password"}}}]
                    }]
                  }}}
                }
              }
            }
          }
