# One Stack across a data centre, a cloud and a Terraform provider: two machines and a page that
# lists their addresses. ./run replaces KEY with a generated key.
apiVersion: infra.tutti.dev/v1
kind: Stack
metadata: {name: shop}
spec:
  parameters: {region: eu-central-1, image: ami-0123456789abcdef0, key: "KEY"}
  resources:
  - name: datacenter
    object:
      apiVersion: infra.tutti.dev/v1
      kind: Server
      spec:
        provider: netns
        authorizedKeys: ["${parameters.key}"]
  - name: cloud
    object:
      apiVersion: infra.tutti.dev/v1
      kind: Server
      spec:
        aws:
          region: ${parameters.region}
          credentialsSecretRef: {name: aws}
          imageId: ${parameters.image}
          instanceType: t3.small
        authorizedKeys: ["${parameters.key}"]
  - name: page
    object:
      apiVersion: terraform.tutti.dev/v1
      kind: FixtureFile
      spec:
        provider: files
        arguments:
          name: page
          content: "datacenter ${datacenter.status.address}, cloud ${cloud.status.address}"
