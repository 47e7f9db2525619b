# Permissions for a site agent that is set up without `tuttictl site join` creating them: list nodes
# and pods, read the cluster's ID, and run workloads in one namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: site-report}
rules:
- {apiGroups: [""], resources: [nodes, pods], verbs: [list]}
- {apiGroups: [""], resources: [namespaces], resourceNames: [kube-system], verbs: [get]}
- {apiGroups: [apps], resources: [deployments, statefulsets], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: site-report}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: site-report}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: site}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: site, namespace: default}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: site}]
