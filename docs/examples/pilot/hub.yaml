# An administrator applies this file to the hub once. A commit can do only what the ServiceAccount
# deployer may do.
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: v1
kind: Secret
metadata:
  name: git-webhook
  namespace: shop
  annotations: {tutti.dev/generate: token}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: deployer, namespace: shop}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: deployer, namespace: shop}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{kind: ServiceAccount, name: deployer, namespace: shop}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: place-at-all-sites}
rules: [{apiGroups: [site.tutti.dev], resources: [sites], verbs: [place]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: shop-deployer}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: place-at-all-sites}
subjects: [{kind: ServiceAccount, name: deployer, namespace: shop}]
