environment: production
region: eu-central-1
cidr: 10.20.0.0/16
servers: 3
highAvailability: true
