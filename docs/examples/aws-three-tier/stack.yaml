# One environment of a shop: an instance of the module in three-tier/. A values file selects the
# environment: tuttictl apply -f stack.yaml --values staging.yaml
apiVersion: infra.tutti.dev/v1
kind: Stack
metadata: {name: shop, namespace: "${parameters.environment}"}
spec:
  parameterDefinitions:
    environment: {type: string, enum: [staging, production]}
    region: {type: string}
    cidr: {type: string, format: cidr}
    servers: {type: integer}
    highAvailability: {type: boolean, default: false}
  resources:
  - name: app
    module:
      source: ./three-tier
      parameters:
        name: shop-${parameters.environment}
        provider: aws-${parameters.environment}
        cidr: ${parameters.cidr}
        zones: ${formatlist('%s%s', parameters.region, ['a', 'b', 'c'])}
        servers: ${parameters.servers}
        highAvailability: ${parameters.highAvailability}
        tags: {Environment: "${parameters.environment}"}
  outputs:
    url: ${app.status.outputs.url}
    vpcId: ${app.status.outputs.vpcId}
    serverAddresses: ${app.status.outputs.serverAddresses}
    databaseSecret: ${app.status.outputs.databaseSecret}
