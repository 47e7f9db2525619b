# The baseline policies. docs/guides/governance/compliance.md describes them.
#
# A policy is evaluated when an object is created or its spec changes, so a controller can still
# remove its finalizer from an object that violates the policy. The scan evaluates an object as if it
# were created, but with its status: a rule that reads the status when oldObject is null therefore
# applies only to the scan.
#
# A resource that is being imported has no arguments yet. The scan checks its attributes.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: baseline-bucket-encryption
  annotations: {policy.tutti.dev/severity: high}
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [infra.tutti.dev], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [s3buckets]}
    - {apiGroups: [terraform.tutti.dev], apiVersions: [v1], operations: [CREATE, UPDATE],
       resources: [awss3buckets, azurermstorageaccounts]}
  matchConditions:
  - name: spec-changed
    expression: oldObject == null || object.metadata.?generation != oldObject.metadata.?generation
  validations:
  - expression: >-
      object.kind != 'S3Bucket' || oldObject != null ||
      !object.?status.?drift.?differences.orValue([]).exists(d, d.field == 'encryption')
    message: the bucket's default encryption was changed outside tutti
  - expression: >-
      object.kind != 'AwsS3Bucket' || oldObject != null ||
      object.?status.?attributes.?server_side_encryption_configuration.orValue(null) != []
    message: "the bucket has no default encryption: add an aws_s3_bucket_server_side_encryption_configuration"
  - expression: object.spec.?arguments.?https_traffic_only_enabled.orValue(true)
    message: "the storage account accepts unencrypted connections: set https_traffic_only_enabled to true"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: baseline-bucket-private
  annotations: {policy.tutti.dev/severity: critical}
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [infra.tutti.dev], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [s3buckets]}
    - {apiGroups: [terraform.tutti.dev], apiVersions: [v1], operations: [CREATE, UPDATE],
       resources: [awss3buckets, awss3bucketacls, awss3bucketpolicys, awss3bucketpublicaccessblocks,
                   azurermstoragecontainers, googlestoragebucketaccesscontrols, googlestoragebucketacls,
                   googlestoragebucketiambindings, googlestoragebucketiammembers,
                   googlestoragebucketiampolicys]}
  matchConditions:
  - name: spec-changed
    expression: oldObject == null || object.metadata.?generation != oldObject.metadata.?generation
  variables:
  - name: args
    expression: object.spec.?arguments.orValue({})
  validations:
  - expression: "!object.spec.?allowPublic.orValue(false)"
    message: the bucket does not block public access
  - expression: >-
      object.kind != 'AwsS3BucketPublicAccessBlock' || !has(object.spec.arguments) ||
      [variables.args.?block_public_acls, variables.args.?block_public_policy,
       variables.args.?ignore_public_acls, variables.args.?restrict_public_buckets].all(b, b.orValue(false))
    message: the bucket does not block all public access
  - expression: >-
      !(variables.args.?acl.orValue('') in ['public-read', 'public-read-write', 'authenticated-read']) &&
      !variables.args.?grant.orValue([]).exists(g, g.?uri.orValue('').endsWith('Users')) &&
      !variables.args.?access_control_policy.orValue([]).exists(p, p.?grant.orValue([]).exists(g,
        g.?grantee.orValue([]).exists(e, e.?uri.orValue('').endsWith('Users'))))
    message: the bucket's ACL grants public access
  # Without whitespace, "},{" separates the statements of the policy document.
  - expression: >-
      !variables.args.?policy.orValue('').replace(' ', '').replace('\n', '').replace('\t', '')
        .replace('{"AWS":"*"}', '"*"').replace('{"AWS":["*"]}', '"*"')
        .split('},{').exists(s, s.contains('"Principal":"*"') && s.contains('"Effect":"Allow"') &&
                                !s.contains('"Condition"'))
    message: the bucket's policy allows everyone access without a condition
  - expression: variables.args.?container_access_type.orValue('private') == 'private'
    message: "the container allows anonymous access: set container_access_type to private"
  - expression: >-
      !variables.args.?predefined_acl.orValue('').matches('^(public|authenticated)') &&
      !variables.args.?default_acl.orValue('').matches('^(public|authenticated)') &&
      !([variables.args.?member.orValue(''), variables.args.?entity.orValue(''),
         variables.args.?policy_data.orValue('')] + variables.args.?members.orValue([]) +
        variables.args.?role_entity.orValue([])).exists(m, m.matches('(^|[:"])all(Authenticated)?Users($|")'))
    message: the bucket grants access to allUsers or allAuthenticatedUsers
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: baseline-open-ports
  annotations: {policy.tutti.dev/severity: high}
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [infra.tutti.dev], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [firewallrules]}
    - {apiGroups: [terraform.tutti.dev], apiVersions: [v1], operations: [CREATE, UPDATE],
       resources: [awssecuritygroups, awssecuritygrouprules, awsvpcsecuritygroupingressrules,
                   azurermnetworksecuritygroups, azurermnetworksecurityrules, googlecomputefirewalls]}
  matchConditions:
  - name: spec-changed
    expression: oldObject == null || object.metadata.?generation != oldObject.metadata.?generation
  variables:
  - name: args
    expression: object.spec.?arguments.orValue({})
  # Each of the next four variables lists the TCP ports that are open to every address, as "*",
  # "PORT" or "FIRST-LAST", in one list for each rule.
  - name: tutti
    expression: >-
      object.kind == 'FirewallRule' && object.spec.?protocol.orValue('TCP') == 'TCP' &&
      (size(object.spec.?from.orValue([])) == 0 || object.spec.from.exists(s, s.endsWith('/0')))
      ? [object.spec.ports.map(p, string(p))] : []
  - name: aws
    expression: >-
      (object.kind == 'AwsSecurityGroup' ? variables.args.?ingress.orValue([]) :
       object.kind.startsWith('Aws') && variables.args.?type.orValue('') != 'egress' ? [variables.args] : [])
      .filter(r, (r.?cidr_blocks.orValue([]) + r.?ipv6_cidr_blocks.orValue([]) +
                  [r.?cidr_ipv4.orValue(''), r.?cidr_ipv6.orValue('')]).exists(s, s.endsWith('/0')))
      .map(r, r.?protocol.or(r.?ip_protocol).orValue('').lowerAscii() in ['-1', 'all'] ? ['*'] :
              r.?protocol.or(r.?ip_protocol).orValue('').lowerAscii() in ['tcp', '6']
              ? [string(r.?from_port.orValue(0)) + '-' + string(r.?to_port.orValue(0))] : [])
  - name: azure
    expression: >-
      (object.kind == 'AzurermNetworkSecurityRule' ? [variables.args] : variables.args.?security_rule.orValue([]))
      .filter(r, r.?direction.orValue('') == 'Inbound' && r.?access.orValue('') == 'Allow' &&
                 r.?protocol.orValue('') in ['Tcp', '*'] &&
                 ([r.?source_address_prefix.orValue('')] + r.?source_address_prefixes.orValue([]))
                 .exists(s, s.endsWith('/0') || s.lowerAscii() in ['*', 'internet', 'any']))
      .map(r, [r.?destination_port_range.orValue('')] + r.?destination_port_ranges.orValue([]))
  - name: google
    expression: >-
      variables.args.?direction.orValue('') != 'EGRESS' && !variables.args.?disabled.orValue(false) &&
      variables.args.?source_ranges.orValue([]).exists(s, s.endsWith('/0'))
      ? variables.args.?allow.orValue([]).filter(a, a.protocol.lowerAscii() in ['tcp', '6', 'all'])
        .map(a, size(a.?ports.orValue([])) == 0 ? ['*'] : a.ports) : []
  # SSH, SQL Server, Oracle, MySQL, RDP, PostgreSQL, Redis, Cassandra, Elasticsearch and MongoDB.
  - name: open
    expression: >-
      [22, 1433, 1521, 3306, 3389, 5432, 6379, 9042, 9200, 27017].filter(port,
        (variables.tutti + variables.aws + variables.azure + variables.google).exists(rule, rule.exists(r,
          r == '*' || r == string(port) ||
          r.matches('^[0-9]{1,5}-[0-9]{1,5}$') && int(r.split('-')[0]) <= port && port <= int(r.split('-')[1]))))
  validations:
  - expression: size(variables.open) == 0
    messageExpression: >-
      'administration or database ports are open to every address: ' + variables.open.map(p, string(p)).join(', ')
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: baseline-vm-tags
  annotations: {policy.tutti.dev/severity: medium}
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [infra.tutti.dev], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [servers]}
    - {apiGroups: [terraform.tutti.dev], apiVersions: [v1], operations: [CREATE, UPDATE],
       resources: [awsinstances, azurermlinuxvirtualmachines, azurermvirtualmachines,
                   azurermwindowsvirtualmachines, googlecomputeinstances]}
  matchConditions:
  - name: spec-changed
    expression: oldObject == null || object.metadata.?generation != oldObject.metadata.?generation
  variables:
  - name: tags
    expression: >-
      (object.kind == 'Server' ? object.spec.?tags :
       object.kind == 'GoogleComputeInstance' ? object.spec.?arguments.?labels : object.spec.?arguments.?tags)
      .orValue({})
  - name: missing
    expression: "['owner', 'environment', 'cost-center'].filter(k, variables.tags[?k].orValue('') == '')"
  validations:
  - expression: size(variables.missing) == 0 || object.kind != 'Server' && !has(object.spec.arguments)
    messageExpression: >-
      'the machine lacks the tags ' + variables.missing.join(', ') + ': set them, or label the namespace with them'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: baseline-bucket-encryption}
spec: {policyName: baseline-bucket-encryption, validationActions: [Warn]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: baseline-bucket-private}
spec: {policyName: baseline-bucket-private, validationActions: [Warn]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: baseline-open-ports}
spec: {policyName: baseline-open-ports, validationActions: [Warn]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: baseline-vm-tags}
spec: {policyName: baseline-vm-tags, validationActions: [Warn]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {name: baseline-vm-tags}
spec:
  reinvocationPolicy: Never
  matchConstraints:
    resourceRules:
    - {apiGroups: [infra.tutti.dev], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [servers]}
    - {apiGroups: [terraform.tutti.dev], apiVersions: [v1], operations: [CREATE, UPDATE],
       resources: [awsinstances, azurermlinuxvirtualmachines, azurermvirtualmachines,
                   azurermwindowsvirtualmachines, googlecomputeinstances]}
  matchConditions:
  - name: has-desired-state
    expression: >-
      !has(object.metadata.deletionTimestamp) && has(object.spec) &&
      (object.kind == 'Server' || has(object.spec.arguments))
  variables:
  - name: path
    expression: >-
      object.kind == 'Server' ? '/spec/tags' :
      object.kind == 'GoogleComputeInstance' ? '/spec/arguments/labels' : '/spec/arguments/tags'
  - name: tags
    expression: >-
      object.kind == 'Server' ? object.spec.?tags :
      object.kind == 'GoogleComputeInstance' ? object.spec.arguments.?labels : object.spec.arguments.?tags
  - name: defaults
    expression: >-
      ['owner', 'environment', 'cost-center'].filter(k, !(k in variables.tags.orValue({})) &&
        namespaceObject != null && namespaceObject.metadata.?labels[?k].orValue('') != '')
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: >-
        (variables.tags.hasValue() || size(variables.defaults) == 0
         ? [] : [JSONPatch{op: 'add', path: variables.path, value: {}}]) +
        variables.defaults.map(k, JSONPatch{op: 'add', path: variables.path + '/' + k,
                                            value: namespaceObject.metadata.labels[k]})
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {name: baseline-vm-tags}
spec: {policyName: baseline-vm-tags}
