# Web servers that are spread over the private subnets, and a load balancer in the public subnets.
apiVersion: infra.tutti.dev/v1
kind: Stack
spec:
  locals:
    # The zone of each server, by the server's number.
    serverZones: >-
      ${range(parameters.servers).transformMapEntry(i, n,
        {format('%02d', n + 1): element(parameters.zones, n)})}
  resources:
  - name: lb-firewall
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AwsSecurityGroup
      spec:
        provider: ${parameters.provider}
        arguments:
          name: ${parameters.name}-balancer
          vpc_id: ${vpc.status.attributes.id}
          ingress: [{protocol: tcp, from_port: 80, to_port: 80, cidr_blocks: [0.0.0.0/0]}]
          egress: [{protocol: tcp, from_port: 8080, to_port: 8080, cidr_blocks: ["${parameters.cidr}"]}]
  - name: web-firewall
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AwsSecurityGroup
      spec:
        provider: ${parameters.provider}
        arguments:
          name: ${parameters.name}-web
          vpc_id: ${vpc.status.attributes.id}
          ingress:
          - protocol: tcp
            from_port: 8080
            to_port: 8080
            security_groups: ["${lb-firewall.status.attributes.id}"]
          egress: [{protocol: tcp, from_port: 5432, to_port: 5432, cidr_blocks: ["${parameters.cidr}"]}]
  - name: image
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: DataAwsAmi
      spec:
        provider: ${parameters.provider}
        arguments:
          owners: [amazon]
          most_recent: true
          filter: [{name: name, values: ["al2023-ami-2023*-x86_64"]}]
  - name: server
    forEach: ${locals.serverZones}
    ignoreChanges: [spec.arguments.ami] # a newer image does not replace running servers
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AwsInstance
      spec:
        provider: ${parameters.provider}
        arguments:
          ami: ${image.status.attributes.id}
          instance_type: ${parameters.instanceType}
          subnet_id: ${private[each.value].status.attributes.id}
          vpc_security_group_ids: ["${web-firewall.status.attributes.id}"]
          user_data: |
            #!/bin/sh
            mkdir -p /srv/www && cd /srv/www
            echo '${jsonencode({'server': each.key, 'database': database.status.attributes.endpoint})}' >index.html
            systemd-run --same-dir python3 -m http.server 8080
          tags: "${merge(locals.tags, {'Name': parameters.name + '-' + each.key})}"
  - name: balancer
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AwsLb
      spec:
        provider: ${parameters.provider}
        arguments:
          name: ${parameters.name}
          subnets: ${values(public).map(s, s.status.attributes.id)}
          security_groups: ["${lb-firewall.status.attributes.id}"]
          tags: ${locals.tags}
    dependsOn: [gateway] # AWS rejects a public load balancer in a VPC without a gateway
  - name: targets
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AwsLbTargetGroup
      spec:
        provider: ${parameters.provider}
        arguments:
          name: ${parameters.name}
          vpc_id: ${vpc.status.attributes.id}
          protocol: HTTP
          port: 8080
  - name: target
    forEach: ${locals.serverZones}
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AwsLbTargetGroupAttachment
      spec:
        provider: ${parameters.provider}
        arguments:
          target_group_arn: ${targets.status.attributes.arn}
          target_id: ${server[each.key].status.attributes.id}
          port: 8080
  - name: listener
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AwsLbListener
      spec:
        provider: ${parameters.provider}
        arguments:
          load_balancer_arn: ${balancer.status.attributes.arn}
          protocol: HTTP
          port: 80
          default_action: [{type: forward, target_group_arn: "${targets.status.attributes.arn}"}]
  outputs:
    url: http://${balancer.status.attributes.dns_name}/
    serverAddresses: ${server.transformMap(number, s, s.status.attributes.private_ip)}
