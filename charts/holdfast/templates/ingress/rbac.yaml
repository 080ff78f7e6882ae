{{- if and (eq .Values.mode "full") .Values.ingress.enabled }}
{{- $name := "holdfast-controller-ingress" }}
{{- if not .Values.apiserver.enabled }}
{{- $name = printf "%s-%s" $name .Values.ingress.className }}
{{- end }}
# Lets the controllers watch the template's inputs in all namespaces. This includes all Secrets.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  {{- include "holdfast.labels" (list $) }}
rules:
- apiGroups: [networking.k8s.io]
  resources: [ingresses, ingressclasses]
  verbs: [list, watch]
- apiGroups: [networking.k8s.io]
  resources: [ingresses/status]
  verbs: [patch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [namespaces, services, secrets]
  verbs: [list, watch]
# The controller watches only the ConfigMaps that custom-headers and auth-proxy-set-headers name, each by its name.
# Without this rule, only the Ingresses with those annotations are closed.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [events]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  {{- include "holdfast.labels" (list $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
{{- range include "holdfast.fleets" . | fromJsonArray }}
- kind: ServiceAccount
  name: holdfast-controller
  namespace: {{ quote . }}
{{- end }}
{{- end }}
