# A namespace for one team in a cluster that several teams share.
# See docs/ops/security.md, "Preparing a namespace for a tenant".
apiVersion: v1
kind: Namespace
metadata:
  name: team-a
---
apiVersion: v1
kind: ResourceQuota
metadata:
  name: tenant
  namespace: team-a
spec:
  hard:
    requests.cpu: "4"
    requests.memory: 8Gi
    limits.memory: 16Gi
    requests.ephemeral-storage: 10Gi
    limits.ephemeral-storage: 40Gi
    requests.storage: 20Gi
    persistentvolumeclaims: "10"
    pods: "30"
    services: "20"
---
# Defaults for containers that set no resources, which the quota would otherwise reject.
apiVersion: v1
kind: LimitRange
metadata:
  name: tenant
  namespace: team-a
spec:
  limits:
    - type: Container
      defaultRequest: {cpu: 100m, memory: 128Mi, ephemeral-storage: 256Mi}
      default: {memory: 512Mi, ephemeral-storage: 1Gi}
---
# The binding comes last, so that the team never has access without the limits.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tenant
  namespace: team-a
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects:
  - {apiGroup: rbac.authorization.k8s.io, kind: Group, name: team-a}
