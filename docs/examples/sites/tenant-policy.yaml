# Restricts the Ingresses and load balancers of the hub's tenants at a Kubernetes site (1.30 or
# later). Replace example.com with your domain, and add the annotations that tenants may set.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: hub-tenants}
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [networking.k8s.io], apiVersions: [v1], resources: [ingresses],
       operations: [CREATE, UPDATE]}
    - {apiGroups: [""], apiVersions: [v1], resources: [services], operations: [CREATE, UPDATE]}
  matchConditions:
  # The site's controllers stay unrestricted. If the site agent has another identity, add it here.
  - name: agent-or-tenant
    expression: >-
      ['tutti-site', request.namespace].exists(ns,
      request.userInfo.username.startsWith('system:serviceaccount:' + ns + ':'))
  variables:
  - {name: domain, expression: "'.' + request.namespace + '.example.com'"}
  - {name: isIngress, expression: "request.kind.kind == 'Ingress'"}
  - {name: isBalancer, expression: "!variables.isIngress && object.spec.type == 'LoadBalancer'"}
  validations:
  - expression: >-
      !variables.isIngress || !has(object.spec.defaultBackend) &&
      object.spec.rules.all(r, has(r.host) && r.host.endsWith(variables.domain))
    messageExpression: "'every rule needs a host that ends with ' + variables.domain"
  - expression: >-
      !variables.isIngress || !has(object.spec.tls) ||
      object.spec.tls.all(t, has(t.hosts) && t.hosts.all(h, h.endsWith(variables.domain)))
    messageExpression: "'every tls entry needs hosts that end with ' + variables.domain"
  - expression: "!variables.isBalancer || !has(object.spec.loadBalancerIP)"
    message: loadBalancerIP is not allowed
  - expression: "variables.isIngress || !has(object.spec.externalIPs)"
    message: externalIPs is not allowed
  # A load balancer such as that of k3s uses the ports of the nodes.
  - expression: >-
      !variables.isBalancer || object.spec.ports.all(p, p.port in [80, 443, 8080, 8443])
    message: a load balancer can use only the ports 80, 443, 8080 and 8443
  # Controllers read hosts, addresses and configuration from annotations.
  - expression: >-
      !has(object.metadata.annotations) || object.metadata.annotations.all(name,
      name.matches('^(kubectl[.]kubernetes[.]io|([a-z]+[.])?tutti[.]dev)/') ||
      oldObject != null && has(oldObject.metadata.annotations) &&
      name in oldObject.metadata.annotations &&
      oldObject.metadata.annotations[name] == object.metadata.annotations[name])
    message: the object has an annotation that the site does not allow
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: hub-tenants}
spec:
  policyName: hub-tenants
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchExpressions:
      # List the namespaces of the hub's tenants.
      - {key: kubernetes.io/metadata.name, operator: In, values: [team]}
