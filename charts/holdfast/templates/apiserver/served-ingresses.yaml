{{- /* The value of --ingress-fleets. It is empty if ServedIngresses are disabled. */}}
{{- define "holdfast.ingressFleets" }}
{{- $v := .Values.apiserver.servedIngresses }}
{{- if and .Values.apiserver.enabled $v.enabled (eq .Values.mode "full") }}
{{- $grants := include "holdfast.fleets" . | fromJsonArray }}
{{- range $fleet, $namespaces := $v.fleets }}
{{- if not (has $fleet (concat (include "holdfast.fleets" $ | fromJsonArray) ($.Values.apiserver.extraNamespaces | default list))) }}
{{- fail (printf "apiserver.servedIngresses.fleets: add %s to namespaces or apiserver.extraNamespaces" $fleet) }}
{{- end }}
{{- $grants = without $grants $fleet }}
{{- range $namespaces }}
{{- $grants = append $grants (printf "%s=%s" $fleet . | trimSuffix "=*") }}
{{- end }}
{{- end }}
{{- join "," $grants }}
{{- end }}
{{- end }}

{{- if include "holdfast.ingressFleets" . }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-apiserver-ingresses
  {{- include "holdfast.labels" (list $) }}
rules:
# A recreated namespace must not show the Ingresses of its previous owner.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
{{- if .Values.apiserver.servedIngresses.watchIngresses }}
# Without this rule, the views cannot tell whether an edit is pending.
- apiGroups: [networking.k8s.io]
  resources: [ingresses, ingressclasses]
  verbs: [get, list, watch]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: holdfast-apiserver-ingresses
  {{- include "holdfast.labels" (list $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: holdfast-apiserver-ingresses
subjects:
- kind: ServiceAccount
  name: holdfast-apiserver
  namespace: {{ .Release.Namespace | quote }}
{{- if and (.Values.gatewayAPI).enabled .Values.apiserver.servedIngresses.watchIngresses }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-apiserver-gateway-api
  {{- include "holdfast.labels" (list $) }}
rules:
# Without these rules, the views cannot tell whether a new or edited route is pending.
- apiGroups: [gateway.networking.k8s.io]
  resources: [httproutes, grpcroutes]
  verbs: [get, list, watch]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses, gateways]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: holdfast-apiserver-gateway-api
  {{- include "holdfast.labels" (list $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: holdfast-apiserver-gateway-api
subjects:
- kind: ServiceAccount
  name: holdfast-apiserver
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
{{- end }}
