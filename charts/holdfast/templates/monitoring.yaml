{{- if and .Values.apiserver.enabled .Values.monitoring.enabled }}
# Scrapes the controllers, issuers and proxies of all fleets.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: holdfast
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $ .Values.monitoring.additionalLabels) }}
spec:
  namespaceSelector:
    any: true
  selector:
    matchExpressions:
    - key: app.kubernetes.io/name
      operator: In
      values: [holdfast-controller, holdfast-recovery, holdfast-proxy, holdfast-issuer, holdfast-fleet-issuer]
  podMetricsEndpoints:
  - port: health
  # HAProxy's own metrics. The backend and server scopes are omitted, because they add more than 80
  # series for each backend and endpoint.
  - port: metrics
    params:
      scope: [global, frontend]
---
# The API server's /metrics endpoint requires authorization. Prometheus gets a token that has only
# that permission.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: holdfast-apiserver
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $ .Values.monitoring.additionalLabels) }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: holdfast-apiserver
  podMetricsEndpoints:
  - port: https
    scheme: https
    tlsConfig:
      serverName: holdfast-apiserver.{{ .Release.Namespace }}.svc
      ca:
        secret:
          name: holdfast-apiserver-serving
          key: ca.crt
    authorization:
      credentials:
        name: holdfast-metrics
        key: token
---
apiVersion: v1
kind: Secret
metadata:
  name: holdfast-metrics
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
  annotations:
    kubernetes.io/service-account.name: holdfast-metrics
type: kubernetes.io/service-account-token
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: holdfast-metrics
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-metrics
  {{- include "holdfast.labels" (list $) }}
rules:
- nonResourceURLs: [/metrics]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: holdfast-metrics
  {{- include "holdfast.labels" (list $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: holdfast-metrics
subjects:
- kind: ServiceAccount
  name: holdfast-metrics
  namespace: {{ .Release.Namespace | quote }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: holdfast
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $ .Values.monitoring.additionalLabels) }}
spec: {{- (.Files.Get "files/rules.yaml" | fromYaml).spec | toYaml | nindent 2 }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: holdfast-dashboard
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $ .Values.monitoring.dashboardLabels) }}
data:
  holdfast.json: | {{- .Files.Get "files/dashboard.json" | nindent 4 }}
{{- end }}
