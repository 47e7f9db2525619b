# A VPC with a public and a private subnet in each zone.
apiVersion: infra.tutti.dev/v1
kind: Stack
spec:
  locals:
    # The position of each zone, which selects the ranges of its subnets.
    zoneIndexes: "${parameters.zones.transformMapEntry(i, zone, {zone: i})}"
  resources:
  - name: vpc
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AwsVpc
      spec:
        provider: ${parameters.provider}
        arguments:
          cidr_block: ${parameters.cidr}
          enable_dns_hostnames: true
          tags: ${locals.tags}
  - name: public
    forEach: ${locals.zoneIndexes}
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AwsSubnet
      spec:
        provider: ${parameters.provider}
        arguments:
          vpc_id: ${vpc.status.attributes.id}
          availability_zone: ${each.key}
          cidr_block: ${cidrsubnet(parameters.cidr, 8, each.value)}
          tags: "${merge(locals.tags, {'Tier': 'public'})}"
  - name: private
    forEach: ${locals.zoneIndexes}
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AwsSubnet
      spec:
        provider: ${parameters.provider}
        arguments:
          vpc_id: ${vpc.status.attributes.id}
          availability_zone: ${each.key}
          cidr_block: ${cidrsubnet(parameters.cidr, 8, 100 + each.value)}
          tags: "${merge(locals.tags, {'Tier': 'private'})}"
  - name: gateway
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AwsInternetGateway
      spec:
        provider: ${parameters.provider}
        arguments:
          vpc_id: ${vpc.status.attributes.id}
          tags: ${locals.tags}
  - name: routes
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AwsRouteTable
      spec:
        provider: ${parameters.provider}
        arguments:
          vpc_id: ${vpc.status.attributes.id}
          route: [{cidr_block: 0.0.0.0/0, gateway_id: "${gateway.status.attributes.id}"}]
          tags: ${locals.tags}
  - name: association
    forEach: ${parameters.zones}
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AwsRouteTableAssociation
      spec:
        provider: ${parameters.provider}
        arguments:
          route_table_id: ${routes.status.attributes.id}
          subnet_id: ${public[each.key].status.attributes.id}
  outputs:
    vpcId: ${vpc.status.attributes.id}
