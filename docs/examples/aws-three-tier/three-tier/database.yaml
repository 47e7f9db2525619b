# A PostgreSQL database in the private subnets, which only the web servers can reach. Its generated
# password is stored in a Secret, and appears in no plan or status.
apiVersion: infra.tutti.dev/v1
kind: Stack
spec:
  resources:
  - name: password
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: RandomPassword
      spec:
        provider: random
        arguments: {length: 32, special: false}
  - name: login
    object:
      apiVersion: v1
      kind: Secret
      stringData:
        username: app
        password: ${password.status.attributes.result}
  - name: db-firewall
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AwsSecurityGroup
      spec:
        provider: ${parameters.provider}
        arguments:
          name: ${parameters.name}-database
          vpc_id: ${vpc.status.attributes.id}
          ingress:
          - protocol: tcp
            from_port: 5432
            to_port: 5432
            security_groups: ["${web-firewall.status.attributes.id}"]
  - name: db-subnets
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AwsDbSubnetGroup
      spec:
        provider: ${parameters.provider}
        arguments:
          name: ${parameters.name}
          subnet_ids: ${values(private).map(s, s.status.attributes.id)}
  - name: database
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: AwsDbInstance
      spec:
        provider: ${parameters.provider}
        arguments:
          identifier: ${parameters.name}
          engine: postgres
          instance_class: db.t3.micro
          allocated_storage: 20
          storage_encrypted: true
          multi_az: ${parameters.highAvailability}
          db_subnet_group_name: ${db-subnets.status.attributes.name}
          vpc_security_group_ids: ["${db-firewall.status.attributes.id}"]
          username: app
          skip_final_snapshot: true # remove this line for data that you want to keep
          tags: ${locals.tags}
        argumentSecrets:
        - {argument: password, secret: "${login.metadata.name}", key: password}
  outputs:
    databaseSecret: ${login.metadata.name}
