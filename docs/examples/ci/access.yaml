# An administrator applies this file once. Keep the OIDCIssuer of your CI service, and replace 4711
# with the numeric ID of your repository. The claims of a job decide whether it may deploy, so a
# pull request gains nothing by editing the pipeline.
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: auth.tutti.dev/v1
kind: OIDCIssuer
metadata: {name: github}
spec:
  url: https://token.actions.githubusercontent.com
  audiences: [tutti-prod]
  claimValidationRules:
    - expression: claims.repository_id == "4711"
      message: only the shop repository may sign in
  username: >-
    claims.event_name == "push" && claims.ref == "refs/heads/main" ? "shop-deploy" : "shop-plan"
---
apiVersion: auth.tutti.dev/v1
kind: OIDCIssuer
metadata: {name: gitlab}
spec:
  url: https://gitlab.com
  audiences: [tutti-prod]
  claimValidationRules:
    - expression: claims.project_id == "4711"
      message: only the shop project may sign in
  username: >-
    claims.pipeline_source == "push" && claims.ref_type == "branch" && claims.ref == "main" &&
    claims.ref_protected == "true" ? "shop-deploy" : "shop-plan"
---
# A plan requires the permissions of the changes that it shows. The webhook configuration below
# prevents the plan identity from using them for writes. Add the kinds of your manifests to both
# Roles.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: ci-plan, namespace: shop}
rules:
  - {apiGroups: [infra.tutti.dev], resources: [stacks], verbs: [get, create, update]}
  - {apiGroups: [""], resources: [configmaps, services], verbs: [get, create, update, delete]}
  - {apiGroups: [apps], resources: [deployments], verbs: [get, create, update, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: ci-deploy, namespace: shop}
rules:
  - apiGroups: [infra.tutti.dev]
    resources: [stacks]
    verbs: [get, list, watch, create, update, patch]
  - apiGroups: [""]
    resources: [configmaps, services]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get, list, watch, create, update, patch, delete]
---
# Rejects every write of the plan identity: the Service does not exist, and the failure policy is
# Fail. Plans call no webhooks, so they are unaffected.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: shop-plan-is-read-only}
webhooks:
  - name: plan-identity-is-read-only.example.com
    matchConditions:
      - name: is-plan-identity
        expression: request.userInfo.username in ["github:shop-plan", "gitlab:shop-plan"]
    rules:
      - {apiGroups: ["*"], apiVersions: ["*"], resources: ["*/*"], operations: ["*"]}
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: shop}
    clientConfig:
      service: {namespace: kube-system, name: does-not-exist}
    failurePolicy: Fail
    sideEffects: None
    admissionReviewVersions: [v1]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: ci-plan, namespace: shop}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ci-plan}
subjects:
  - {kind: User, name: "github:shop-plan"}
  - {kind: User, name: "gitlab:shop-plan"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: ci-deploy, namespace: shop}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ci-deploy}
subjects:
  - {kind: User, name: "github:shop-deploy"}
  - {kind: User, name: "gitlab:shop-deploy"}
