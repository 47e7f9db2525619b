# The order flow. No object describes the whole flow: each service subscribes to the events that
# concern it. The script `run` replaces SERVICES with the address of services.py.
apiVersion: events.tutti.dev/v1
kind: Topic
metadata: {name: orders}
---
apiVersion: events.tutti.dev/v1
kind: Subscription
metadata: {name: stock}
spec:
  topic: orders
  filter:
    pattern: {type: [order.placed, payment.declined]}
  target:
    http: {url: "http://SERVICES/stock"}
  emits:
    - {topic: orders, type: stock.reserved}
    - {topic: orders, type: stock.released}
---
apiVersion: events.tutti.dev/v1
kind: Subscription
metadata: {name: payment}
spec:
  topic: orders
  filter:
    pattern: {type: [stock.reserved]}
  target:
    http: {url: "http://SERVICES/payment"}
  emits:
    - {topic: orders, type: payment.captured}
    - {topic: orders, type: payment.declined}
---
apiVersion: events.tutti.dev/v1
kind: Subscription
metadata: {name: shipping}
spec:
  topic: orders
  filter:
    pattern: {type: [payment.captured]}
  target:
    http: {url: "http://SERVICES/shipping"}
  emits:
    - {topic: orders, type: order.shipped}
---
# The mail service has no endpoint. It pulls its events.
apiVersion: events.tutti.dev/v1
kind: Subscription
metadata: {name: mail}
spec:
  topic: orders
  filter:
    pattern: {type: [order.shipped, stock.released]}
  target: {pull: true}
---
# Accounting is a workflow, which starts exactly once for each payment.
apiVersion: workflow.tutti.dev/v1
kind: StateMachine
metadata: {name: invoice}
spec:
  definition: |
    {"StartAt": "Invoice", "States": {"Invoice": {
      "Type": "Pass", "Parameters": {"order.$": "$.subject", "total.$": "$.data.total"}, "End": true}}}
---
apiVersion: events.tutti.dev/v1
kind: Subscription
metadata: {name: invoice}
spec:
  topic: orders
  filter:
    pattern: {type: [payment.captured]}
  target:
    workflow: {stateMachine: invoice}
---
# The identity of the services. A real deployment would give each its own.
apiVersion: v1
kind: ServiceAccount
metadata: {name: shop}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: shop}
rules:
  - apiGroups: [events.tutti.dev]
    resources: [topics/publish]
    resourceNames: [orders]
    verbs: [create]
  - apiGroups: [events.tutti.dev]
    resources: [subscriptions/pull, subscriptions/ack]
    resourceNames: [mail]
    verbs: [get, create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: shop}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: shop}
subjects:
  - {kind: ServiceAccount, name: shop}
---
apiVersion: v1
kind: Secret
metadata:
  name: shop-token
  annotations: {kubernetes.io/service-account.name: shop}
type: kubernetes.io/service-account-token
