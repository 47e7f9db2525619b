environment: staging
region: eu-west-1
cidr: 10.10.0.0/16
servers: 1
