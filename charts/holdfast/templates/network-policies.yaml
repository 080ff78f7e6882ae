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
  egress: {{- toYaml $v.apiserverEgress | nindent 4 }}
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
