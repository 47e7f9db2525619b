# A machine created by providers/netns: a network namespace with its own root file system and sshd.
# ./run replaces KEY with a generated key.
apiVersion: infra.tutti.dev/v1
kind: Server
metadata:
  name: web-1
spec:
  provider: netns
  authorizedKeys: ["KEY"]
