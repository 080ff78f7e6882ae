{{- with include "holdfast.logNamespace" . }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast-apiserver-log
  namespace: {{ . | quote }}
  {{- include "holdfast.labels" (list $) }}
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, create, update, delete]
# The PodTemplate holds the part of the signing key that readers of Secrets must not get. It starts no pod.
- apiGroups: [""]
  resources: [podtemplates]
  verbs: [create]
- apiGroups: [""]
  resources: [podtemplates]
  resourceNames: [signing-key]
  verbs: [get, update]
# The Lease tells the next recorder up to when the log is complete.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [holdfast-recorder]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: holdfast-apiserver-log
  namespace: {{ . | quote }}
  {{- include "holdfast.labels" (list $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: holdfast-apiserver-log
subjects:
- kind: ServiceAccount
  name: holdfast-apiserver
  namespace: {{ $.Release.Namespace | quote }}
{{- end }}
