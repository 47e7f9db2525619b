# The namespaces and the Terraform providers, which the server installs by source and version.
# Each environment has its own AWS Provider and region, and cannot use the other one.
# ./run replaces MOTO with the emulator's URL. For a real account, remove `endpoints` and
# `skip_metadata_api_check`, and put the account's access key in the Secret.
apiVersion: v1
kind: Namespace
metadata: {name: staging}
---
apiVersion: v1
kind: Namespace
metadata: {name: production}
---
apiVersion: v1
kind: Secret
metadata: {name: aws, namespace: default}
stringData: {accessKeyId: AKIAEXAMPLE, secretAccessKey: example}
---
apiVersion: infra.tutti.dev/v1
kind: Provider
metadata: {name: aws-staging}
spec:
  source: hashicorp/aws
  version: 6.46.0
  namespaces: [staging]
  resources: [aws_vpc, aws_subnet, aws_internet_gateway, aws_route_table, aws_route_table_association,
    aws_security_group, aws_db_subnet_group, aws_db_instance, aws_instance, data.aws_ami, aws_lb,
    aws_lb_listener, aws_lb_target_group, aws_lb_target_group_attachment]
  configuration:
    region: eu-west-1
    skip_metadata_api_check: "true"
    endpoints: [{ec2: "MOTO", elbv2: "MOTO", rds: "MOTO", iam: "MOTO", sts: "MOTO"}]
  secrets:
  - {argument: access_key, namespace: default, secret: aws, key: accessKeyId}
  - {argument: secret_key, namespace: default, secret: aws, key: secretAccessKey}
---
apiVersion: infra.tutti.dev/v1
kind: Provider
metadata: {name: aws-production}
spec:
  source: hashicorp/aws
  version: 6.46.0
  namespaces: [production]
  resources: [aws_vpc, aws_subnet, aws_internet_gateway, aws_route_table, aws_route_table_association,
    aws_security_group, aws_db_subnet_group, aws_db_instance, aws_instance, data.aws_ami, aws_lb,
    aws_lb_listener, aws_lb_target_group, aws_lb_target_group_attachment]
  configuration:
    region: eu-central-1
    skip_metadata_api_check: "true"
    endpoints: [{ec2: "MOTO", elbv2: "MOTO", rds: "MOTO", iam: "MOTO", sts: "MOTO"}]
  secrets:
  - {argument: access_key, namespace: default, secret: aws, key: accessKeyId}
  - {argument: secret_key, namespace: default, secret: aws, key: secretAccessKey}
---
apiVersion: infra.tutti.dev/v1
kind: Provider
metadata: {name: random}
spec:
  source: hashicorp/random
  version: 3.9.0
  namespaces: [staging, production]
  resources: [random_password]
