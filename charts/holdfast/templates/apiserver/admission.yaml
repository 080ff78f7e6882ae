{{- if .Values.apiserver.enabled }}
# RBAC limits holdfast-issuer to one APIService, but not to certain fields of it. With a higher
# priority, the group could claim names such as "deployments" in discovery and receive the requests
# that kubectl sends for them. This policy pins every field of the spec except caBundle. The
# APIService's name already determines its group and version.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: holdfast-apiservice
  {{- include "holdfast.labels" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [apiregistration.k8s.io]
      apiVersions: [v1]
      resources: [apiservices]
      resourceNames: [v1alpha1.retained.haproxy-haptic.org]
      operations: [CREATE, UPDATE]
  validations:
  - expression: object.spec.groupPriorityMinimum == 1000 && object.spec.versionPriority == 15
    message: groupPriorityMinimum must be 1000 and versionPriority must be 15
  - expression: object.spec.?service.?namespace.orValue('') == '{{ .Release.Namespace }}'
    message: service.namespace must be {{ .Release.Namespace }}
  - expression: object.spec.?service.?name.orValue('') == 'holdfast-apiserver'
    message: service.name must be holdfast-apiserver
  - expression: object.spec.?service.?port.orValue(443) == 443
    message: service.port must be 443
  - expression: object.spec.?insecureSkipTLSVerify.orValue(false) == false
    message: insecureSkipTLSVerify must be false
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: holdfast-apiservice
  {{- include "holdfast.labels" (list $) }}
spec:
  policyName: holdfast-apiservice
  validationActions: [Deny]
{{- end }}
