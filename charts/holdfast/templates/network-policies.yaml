{{- /*
The API server's egress rules, as JSON. A policy applies to the port behind the Service "kubernetes", which some
clusters choose at random, so the default rule also gets the live port. A rule that the user has changed stays as it is.
*/}}
{{- define "holdfast.apiserverEgress" }}
{{- $common := fromYamlArray "[{port: 443}, {port: 2040}, {port: 6443}, {port: 8443}, {port: 16443}]" }}
{{- /* --reuse-values keeps the default of 0.2.0, which lacks 2040. */}}
{{- $defaults := list (dict "ports" $common | toJson) (dict "ports" (without $common (index $common 1)) | toJson) }}
{{- $rules := list }}
{{- range $rule := .Values.networkPolicy.apiserverEgress }}
{{- if has (toJson $rule) $defaults }}
{{- $ports := $common }}
{{- range (lookup "discovery.k8s.io/v1" "EndpointSlice" "default" "kubernetes").ports }}
{{- $ports = append $ports (dict "port" (float64 .port)) }}
{{- end }}
{{- $rule = dict "ports" (uniq $ports) }}
{{- end }}
{{- $rules = append $rules $rule }}
{{- end }}
{{- toJson $rules }}
{{- end }}

{{- $v := .Values.networkPolicy }}
{{- $ports := include "holdfast.proxyPorts" . | fromJson }}
{{- if include "holdfast.networkPolicies" . }}
{{- if .Values.apiserver.enabled }}
# Ingress is open to all addresses, because a NetworkPolicy cannot select control plane nodes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: holdfast-apiserver
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: holdfast-apiserver
  policyTypes: [Ingress, Egress]
  ingress:
  - ports:
    - port: https
  egress: {{- include "holdfast.apiserverEgress" . | fromJsonArray | toYaml | nindent 4 }}
{{- end }}
{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
---
{{ include "holdfast.healthOnlyPolicy" (dict "root" $ "name" "holdfast-controller" "namespace" $namespace) }}
{{- if $.Values.recovery.enabled }}
---
{{ include "holdfast.healthOnlyPolicy" (dict "root" $ "name" "holdfast-recovery" "namespace" $namespace) }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: holdfast-proxy
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: holdfast-proxy
  policyTypes: [Ingress]
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: holdfast-controller
    {{- if $.Values.recovery.enabled }}
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: holdfast-recovery
    {{- end }}
    ports: [{port: 9444}]
  {{- with $v.trafficFrom }}
  - from: {{- toYaml . | nindent 4 }}
    ports: [{port: {{ $ports.http }}}, {port: {{ $ports.https }}}]
  - ports: [{port: 8404}]
  {{- else }}
  - ports: [{port: {{ $ports.http }}}, {port: {{ $ports.https }}}, {port: 8404}]
  {{- end }}
  {{- with $v.metricsFrom }}
  - from: {{- toYaml . | nindent 4 }}
    ports: [{port: 8405}, {port: 9445}]
  {{- end }}
{{- end }}
{{- end }}
