# A small shop: a firewall rule, a machine, a database, a web server, a load balancer and a DNS
# record. The resources are listed in reverse to show that dependencies determine the order.
apiVersion: infra.tutti.dev/v1
kind: Stack
metadata: {name: shop}
spec:
  parameters:
    greeting: open from nine to five
    loginKey: KEY # ./run substitutes a generated key
    node: NODE_IP # and the node's address
    zone: example.test
    nameServer: 127.0.0.1:15453
    haproxy: 127.0.0.1:15455
  resources:
  - name: record
    dependsOn: [backend] # publish the name only when the shop is ready
    object:
      apiVersion: dns.tutti.dev/v1
      kind: DNSRecordSet
      spec:
        zone: example.test # immutable, so not a parameter
        name: shop
        type: A
        server: ${parameters.nameServer}
        values: ["${balancer.status.address}"]
        tsigSecretRef: {name: "${key.metadata.name}"}
  - name: backend
    dependsOn: [web]
    object:
      apiVersion: infra.tutti.dev/v1
      kind: LoadBalancerBackend
      spec:
        loadBalancer: ${balancer.metadata.name}
        address: ${parameters.node}
        port: ${service.spec.ports[0].nodePort}
  - name: balancer
    dependsOn: [web]
    object:
      apiVersion: infra.tutti.dev/v1
      kind: LoadBalancer
      spec:
        server: ${parameters.haproxy}
        backend: web
        namespaces: [default]
        address: 127.0.0.1
        allowLoopback: true
        check: {successThreshold: 1}
  - name: service
    object:
      apiVersion: v1
      kind: Service
      metadata: {name: shop}
      spec:
        type: NodePort
        selector: {app: shop}
        ports: [{port: 8080}]
  - name: web
    dependsOn: [database]
    object:
      apiVersion: apps/v1
      kind: Deployment
      spec:
        replicas: 1
        selector: {matchLabels: {app: shop}}
        template:
          metadata:
            labels: {app: shop}
            annotations: {greeting: "${parameters.greeting}"} # a change triggers a rollout
          spec:
            terminationGracePeriodSeconds: 2
            containers:
            - name: web
              image: tutti.local/sys:busybox
              imagePullPolicy: Never
              command:
              - /bin/sh
              - -ec
              - |
                greeting=$(printf 'GET greeting\r\nQUIT\r\n' | nc "$DATABASE" 6379 |
                  tr -d '\r' | sed -n 2p)
                test -n "$greeting"
                mkdir -p /www
                echo "The shop is $greeting" >/www/index.html
                exec httpd -f -p 8080 -h /www
              env:
              - name: DATABASE
                valueFrom: {configMapKeyRef: {name: "${settings.metadata.name}", key: database}}
              readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1}
  - name: settings
    object:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: shop-settings}
      data: {database: "${machine.status.address}"}
  - name: database
    object:
      apiVersion: infra.tutti.dev/v1
      kind: Software
      spec:
        server: ${machine.metadata.name}
        playbook: database
        variables: {greeting: "${parameters.greeting}"}
        sshKeySecretRef: {name: login}
  - name: machine
    dependsOn: [network] # the firewall applies from the first boot
    object:
      apiVersion: infra.tutti.dev/v1
      kind: Server
      metadata: {labels: {part: database}}
      spec: {provider: netns, authorizedKeys: ["${parameters.loginKey}"]}
  - name: network
    object:
      apiVersion: infra.tutti.dev/v1
      kind: FirewallRule
      spec:
        servers: {matchLabels: {part: database}}
        ports: [22, 6379]
        from: [10.177.0.1] # the host's address on the netns provider's bridge
  - name: key
    object:
      apiVersion: v1
      kind: Secret
      metadata: {name: shop-zone-key}
      data: # Secret values can be copied only into another Secret
        keyname: ${secret/zone-key:data.keyname}
        secret: ${secret/zone-key:data.secret}
  outputs:
    name: shop.${parameters.zone}
