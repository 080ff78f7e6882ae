# Pausing a fleet needs "patch" on its template, which RBAC cannot limit to certain fields. An edited
# template can publish Secrets, so this policy limits that permission to three annotations. Users
# who may update or create the template are exempt, because they could replace it anyway. The policy
# is installed with the CRDs, so audit mode never applies it to HAPTIC's templates.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: holdfast-pin
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [haproxy-haptic.org]
      apiVersions: ["*"]
      resources: [haproxytemplateconfigs]
      operations: [UPDATE]
  matchConditions:
  # requestResource includes the template's name, so roles with resourceNames count.
  - name: may-only-patch
    expression: "!authorizer.requestResource.check('update').allowed() && !authorizer.requestResource.check('create').allowed()"
  variables:
  - name: after
    expression: dyn(object)
  - name: before
    expression: dyn(oldObject)
  - name: annotations
    expression: "['haproxy-haptic.org/pin', 'haproxy-haptic.org/pin-reason', 'haproxy-haptic.org/override']"
  validations:
  # Iterating over both objects finds added and removed keys.
  - expression: |-
      [variables.before, variables.after].all(o,
        o.all(k, k == 'metadata' || variables.before[?k] == variables.after[?k]) &&
        o.metadata.all(k, k in ['annotations', 'managedFields'] || variables.before.metadata[?k] == variables.after.metadata[?k]) &&
        o.metadata.?annotations.orValue({}).all(k,
          k in variables.annotations || variables.before.metadata.?annotations[?k] == variables.after.metadata.?annotations[?k]))
    reason: Forbidden
    message: >-
      the permission "patch" allows only changes of the annotations haproxy-haptic.org/pin, haproxy-haptic.org/pin-reason and
      haproxy-haptic.org/override; to change another field, you also need "update" on this template
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: holdfast-pin
spec:
  policyName: holdfast-pin
  validationActions: [Deny]
