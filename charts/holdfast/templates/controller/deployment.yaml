{{- $v := .Values.controller }}
{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
---
{{ include "holdfast.controller" (dict "root" $ "values" $v "name" "holdfast-controller" "namespace" $namespace "replicas" $v.replicaCount "args" list) }}
{{- include "holdfast.disruptionBudget" (dict "root" $ "values" $v "name" "holdfast-controller" "app" "holdfast-controller" "namespace" $namespace) }}
{{- end }}
