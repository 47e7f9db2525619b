# Lets the users alice and admin of the hub `hq` read everything at this site except Secrets.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: site-visitors}
rules: # without resourceNames, the site agent could impersonate any user, including administrators
- {apiGroups: [""], resources: [users], resourceNames: ["site:hq/alice", "site:hq/admin"], verbs: [impersonate]}
- {apiGroups: [""], resources: [groups], resourceNames: ["site:hq"], verbs: [impersonate]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: site-visitors}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: site-visitors}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: User, name: site}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: visitors-view}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
subjects: [{apiGroup: rbac.authorization.k8s.io, kind: Group, name: "site:hq"}]
