{{- /* The GatewayClass of a fleet. Arguments: root, namespace. */}}
{{- define "holdfast.gatewayClass" }}
{{- $spec := .root.Values.spec | default dict }}
{{- $class := (($spec.ingress).gatewayAPI).class }}
{{- if $spec.haproxyConfig }}
{{- $class = (((($spec.templatingSettings).extraContext).ingress).gatewayAPI).class | default "holdfast" }}
{{- end }}
{{- if and $class (gt (include "holdfast.fleets" .root | fromJsonArray | len) 1) }}
{{- fail "spec sets the GatewayClass, so all fleets of this release would serve the same Gateways; install each fleet as its own release" }}
{{- end }}
{{- $class | default (include "holdfast.ingressClass" .) }}
{{- end }}

{{- define "holdfast.gatewayRole" -}}
holdfast-controller-gateway-api{{ if not .Values.apiserver.enabled }}-{{ .Values.ingress.className }}{{ end }}
{{- end }}

{{- if (.Values.gatewayAPI).enabled }}
{{- $name := include "holdfast.gatewayRole" . }}
{{- $fleets := include "holdfast.fleets" . | fromJsonArray }}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  {{- include "holdfast.labels" (list $) }}
rules:
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses, gateways, listenersets, httproutes, grpcroutes, tlsroutes, referencegrants, backendtlspolicies]
  verbs: [list, watch]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses/status, gateways/status, listenersets/status, httproutes/status, grpcroutes/status, tlsroutes/status, backendtlspolicies/status]
  verbs: [patch]
# The controller watches only the ConfigMaps that a BackendTLSPolicy or an annotation names, each by its name.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [list, watch]
# These policies close their targets. The controller keeps nothing else of them.
- apiGroups: [gateway.envoyproxy.io]
  resources: [securitypolicies, envoyextensionpolicies, clienttrafficpolicies]
  verbs: [list, watch]
- apiGroups: [security.istio.io]
  resources: [authorizationpolicies, requestauthentications]
  verbs: [list, watch]
- apiGroups: [extensions.istio.io]
  resources: [wasmplugins]
  verbs: [list, watch]
- apiGroups: [gateway.kgateway.dev]
  resources: [trafficpolicies, listenerpolicies]
  verbs: [list, watch]
- apiGroups: [gateway.nginx.org]
  resources: [wafpolicies]
  verbs: [list, watch]
- apiGroups: [alb.networking.azure.io]
  resources: [webapplicationfirewallpolicy, frontendtlspolicies]
  verbs: [list, watch]
- apiGroups: [networking.gke.io]
  resources: [gcpbackendpolicies]
  verbs: [list, watch]
# The deletion of a CRD must not be mistaken for the deletion of its objects.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames:
  - gateways.gateway.networking.k8s.io
  - httproutes.gateway.networking.k8s.io
  - grpcroutes.gateway.networking.k8s.io
  - tlsroutes.gateway.networking.k8s.io
  - listenersets.gateway.networking.k8s.io
  - referencegrants.gateway.networking.k8s.io
  - backendtlspolicies.gateway.networking.k8s.io
  verbs: [get]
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
{{- range $fleets }}
- kind: ServiceAccount
  name: holdfast-controller
  namespace: {{ quote . }}
{{- end }}
{{- if dig "createClass" true .Values.gatewayAPI }}
{{- range $fleets }}
{{- $class := include "holdfast.gatewayClass" (dict "root" $ "namespace" .) }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: {{ quote $class }}
  {{- include "holdfast.labels" (list $) }}
spec:
  controllerName: github.com/holdfast-project/holdfast/{{ $class }}
{{- end }}
{{- end }}
{{- end }}
