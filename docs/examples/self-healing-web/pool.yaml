# Two web servers behind a load balancer, with DNS records. A failed server is replaced. ./run
# replaces KEY with a generated key and starts HAProxy and BIND.
apiVersion: infra.tutti.dev/v1
kind: LoadBalancer
metadata:
  name: web
spec:
  server: 127.0.0.1:15582
  backend: web
  namespaces: [default]
  address: 127.0.0.1
  allowLoopback: true
  check: {failureThreshold: 2, successThreshold: 1}
---
apiVersion: infra.tutti.dev/v1
kind: ServerPool
metadata:
  name: web
spec:
  replicas: 2
  failureSeconds: 1
  server:
    provider: netns
    authorizedKeys: ["KEY"]
  software:
    playbook: web
    variables: {greeting: hello from the pool}
    sshKeySecretRef: {name: login}
  loadBalancer: {name: web, port: 8080}
  records:
    server: 127.0.0.1:15553
    zone: example.test
    name: www
    tsigSecretRef: {name: zone-key}
