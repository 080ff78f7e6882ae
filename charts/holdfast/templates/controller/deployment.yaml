{{- $v := deepCopy .Values.controller }}
{{- include "holdfast.raiseMemory" (dict "root" . "values" $v "requests" 1792 "limits" 3072) }}
{{- $args := ternary (list "--large-fleet") (list) (eq (include "holdfast.isLarge" .) "true") }}
{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
---
{{ include "holdfast.controller" (dict "root" $ "values" $v "name" "holdfast-controller" "namespace" $namespace "replicas" $v.replicaCount "args" $args) }}
{{- include "holdfast.disruptionBudget" (dict "root" $ "values" $v "name" "holdfast-controller" "app" "holdfast-controller" "namespace" $namespace) }}
{{- end }}
