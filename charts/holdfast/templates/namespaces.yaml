{{- /* A namespace that someone else created is used as it is. */}}
{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
{{- $current := lookup "v1" "Namespace" "" $namespace }}
{{- $owned := eq (include "holdfast.owner" $current) (printf "%s/%s" $.Release.Namespace $.Release.Name) }}
{{- if and (ne $namespace $.Release.Namespace) (or (not $current) $owned) }}
---
{{ include "holdfast.kept" (dict "root" $ "weight" 2 "object" (dict "apiVersion" "v1" "kind" "Namespace" "metadata" (dict "name" $namespace))) }}
{{- end }}
{{- end }}
