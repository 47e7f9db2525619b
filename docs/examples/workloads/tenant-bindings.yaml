# Lets tenants bind only the Roles whose names begin with "tenant-", and ClusterRoles.
# See docs/guides/access/access.md, "Privilege escalation and impersonation".
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: tenant-bindings
spec:
  matchConstraints:
    resourceRules:
      - apiGroups: [rbac.authorization.k8s.io]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [rolebindings]
  validations:
    - expression: >-
        object.roleRef.kind != 'Role' || object.roleRef.name.startsWith('tenant-') ||
        (oldObject != null && object.?subjects == oldObject.?subjects) ||
        authorizer.group('rbac.authorization.k8s.io').resource('rolebindings').check('create').allowed()
      message: the name of a Role that you bind must begin with "tenant-"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: tenant-bindings
spec:
  policyName: tenant-bindings
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchLabels: {restrict-bindings: "true"}
