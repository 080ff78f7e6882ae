apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: no-checkpoints}
spec:
  matchConstraints:
    resourceRules:
    - {apiGroups: [haproxy-haptic.org], apiVersions: ["*"], operations: [CREATE], resources: [haproxycfgs]}
  validations:
  - expression: "false"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: no-checkpoints}
spec: {policyName: no-checkpoints, validationActions: [Deny]}
