{{- $v := .Values.proxy.autoscaling }}
{{- if $v.enabled }}
{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: proxy
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: proxy}
  minReplicas: {{ $v.minReplicas }}
  maxReplicas: {{ $v.maxReplicas }}
  metrics:
  # The agent's CPU usage follows configuration changes, not traffic.
  - type: ContainerResource
    containerResource:
      name: cpu
      container: haproxy
      target:
        type: Utilization
        averageUtilization: {{ $v.targetCPUUtilizationPercentage }}
  {{- with $v.behavior }}
  behavior: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}
