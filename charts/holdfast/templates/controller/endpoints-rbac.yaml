{{- with $fleets := include "holdfast.fleets" . | fromJsonArray }}
{{- $name := ternary "holdfast-endpoints" (printf "holdfast-endpoints-%s" (first $fleets)) $.Values.apiserver.enabled }}
# Lets the controllers and the recovery controller send endpoints to the proxies, with any template.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  {{- include "holdfast.labels" (list $) }}
rules:
- apiGroups: [""]
  resources: [services]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
{{- range $namespace := $.Values.endpointNamespaces | default (list "") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ if $namespace }}RoleBinding{{ else }}ClusterRoleBinding{{ end }}
metadata:
  name: {{ $name }}
  {{- with $namespace }}
  namespace: {{ quote . }}
  {{- end }}
  {{- include "holdfast.labels" (list $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
{{- range $fleets }}
- kind: ServiceAccount
  name: holdfast-controller
  namespace: {{ quote . }}
{{- if $.Values.recovery.enabled }}
- kind: ServiceAccount
  name: holdfast-recovery
  namespace: {{ quote . }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
