{{- /* The value of --route-fleets. It is empty if ServedRoutes are disabled. */}}
{{- define "holdfast.routeFleets" }}
{{- $v := .Values.apiserver.servedRoutes }}
{{- if and .Values.apiserver.enabled $v.enabled (eq .Values.mode "full") }}
{{- $grants := include "holdfast.fleets" . | fromJsonArray }}
{{- range $fleet, $namespaces := $v.fleets }}
{{- if not (has $fleet (concat (include "holdfast.fleets" $ | fromJsonArray) ($.Values.apiserver.extraNamespaces | default list))) }}
{{- fail (printf "apiserver.servedRoutes.fleets: add %s to namespaces or apiserver.extraNamespaces" $fleet) }}
{{- end }}
{{- $grants = without $grants $fleet }}
{{- range $namespaces }}
{{- $grants = append $grants (printf "%s=%s" $fleet . | trimSuffix "=*") }}
{{- end }}
{{- end }}
{{- join "," $grants }}
{{- end }}
{{- end }}

{{- if include "holdfast.routeFleets" . }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-apiserver-ingresses
  {{- include "holdfast.labels" (list $) }}
rules:
# A recreated namespace must not show the routes of its previous owner.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
{{- if .Values.apiserver.servedRoutes.watchRoutes }}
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
{{- if and (.Values.gatewayAPI).enabled .Values.apiserver.servedRoutes.watchRoutes }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-apiserver-gateway-api
  {{- include "holdfast.labels" (list $) }}
rules:
# Without these rules, the views cannot tell whether a new or edited route is pending.
- apiGroups: [gateway.networking.k8s.io]
  resources: [httproutes, grpcroutes, tlsroutes]
  verbs: [get, list, watch]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses, gateways, listenersets]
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
