{{- define "holdfast.servedRules" -}}
rules:
- apiGroups: [haproxy-haptic.org]
  resources: [haproxytemplateconfigs, haproxycfgs, haproxymapfiles, haproxygeneralfiles, haproxycrtlistfiles]
  verbs: [get, list, watch]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, watch]
- apiGroups: [""]
  resources: [pods, events]
  verbs: [list, watch]
# The change log belongs to the UID of the namespace.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
{{- end }}
{{- range $namespace := include "holdfast.namespaces" . | fromJsonArray }}
---
# The API server reads these objects in a served namespace. It never writes there.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast-apiserver
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
{{ include "holdfast.servedRules" $ }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: holdfast-apiserver
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: holdfast-apiserver
subjects:
- kind: ServiceAccount
  name: holdfast-apiserver
  namespace: {{ include "holdfast.apiserverNamespace" $ | quote }}
{{- if $.Values.apiserver.secretAccess }}
---
# Checkpoints store certificates in Secrets. The API server hashes their content and discards it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast-apiserver-secrets
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: holdfast-apiserver-secrets
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: holdfast-apiserver-secrets
subjects:
- kind: ServiceAccount
  name: holdfast-apiserver
  namespace: {{ include "holdfast.apiserverNamespace" $ | quote }}
{{- end }}
{{- end }}
{{- if and .Values.apiserver.enabled .Values.apiserver.clusterWideWatches }}
---
# Lets the API server use one watch per kind for all namespaces. It does not include Secrets.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-apiserver:cluster-wide-watches
  {{- include "holdfast.labels" (list $) }}
{{ include "holdfast.servedRules" $ }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: holdfast-apiserver:cluster-wide-watches
  {{- include "holdfast.labels" (list $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: holdfast-apiserver:cluster-wide-watches
subjects:
- kind: ServiceAccount
  name: holdfast-apiserver
  namespace: {{ include "holdfast.apiserverNamespace" $ | quote }}
{{- end }}
