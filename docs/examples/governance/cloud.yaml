# A virtual machine without tags, and a private bucket.
apiVersion: infra.tutti.dev/v1
kind: Server
metadata: {name: worker, namespace: shop}
spec:
  aws:
    region: eu-central-1
    credentialsSecretRef: {name: aws}
    imageId: ami-0123456789abcdef0
    instanceType: t3.small
---
apiVersion: infra.tutti.dev/v1
kind: S3Bucket
metadata:
  name: invoices
  namespace: shop
spec:
  region: eu-central-1
  credentialsSecretRef: {name: aws}
  bucket: example-shop-invoices
  driftPolicy: Report # by default, tutti would make the bucket private again at once
