# The inputs of the module. The files in this directory are merged into one Stack.
apiVersion: infra.tutti.dev/v1
kind: Stack
spec:
  parameterDefinitions:
    name:
      type: string
      pattern: "^[a-z][a-z0-9-]{0,23}$"
      description: The prefix of the names in AWS.
    provider: {type: string, default: aws, description: The Provider for the account and region.}
    cidr: {type: string, format: cidr, description: "The address range of the VPC, such as a /16."}
    zones:
      type: array
      items: {type: string}
      minItems: 2
      maxItems: 5
      description: The availability zones. Add new zones at the end, so that subnets keep their ranges.
    servers: {type: integer, minimum: 1, default: 2, description: The number of web servers.}
    instanceType: {type: string, default: t3.small}
    highAvailability: {type: boolean, default: false, description: Adds a standby database.}
    tags: {type: object, additionalProperties: {type: string}, default: {}}
  locals:
    tags: "${merge({'Name': parameters.name}, parameters.tags)}"
