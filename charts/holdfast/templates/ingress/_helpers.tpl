{{- /*
Fails if a value has a field that the CRD's schema lacks, or a field of the wrong type. Some tools that
apply the output of "helm template" would drop such a field. kube-apiserver checks everything else.
It also removes null fields, with which Helm users unset a value.
Arguments: path, schema, value (modified).
*/}}
{{- define "holdfast.checkFields" }}
{{- $types := dict "map" "object" "slice" "array" "string" "string" "bool" "boolean" "int" "integer" "int64" "integer" "float64" "integer" }}
{{- $type := ternary "integer" (get $types (kindOf .value)) (typeIs "json.Number" .value) }}
{{- if and .schema.type (ne .schema.type $type) }}
{{- fail (printf "%s: must be of type %s%s" .path .schema.type (ternary "; quote the value, or use --set-string" "" (eq .schema.type "string"))) }}
{{- end }}
{{- if .schema.items }}
{{- range $i, $item := .value }}
{{- include "holdfast.checkFields" (dict "path" (printf "%s[%d]" $.path $i) "schema" $.schema.items "value" $item) }}
{{- end }}
{{- else if or .schema.properties .schema.additionalProperties }}
{{- range $name, $field := .value }}
{{- $schema := or $.schema.additionalProperties (get $.schema.properties $name) }}
{{- if kindIs "invalid" $field }}
{{- $_ := unset $.value $name }}
{{- else if not $schema }}
{{- fail (printf "%s.%s: unknown field; %s has %s" $.path $name $.path (keys $.schema.properties | sortAlpha | join ", ")) }}
{{- else }}
{{- include "holdfast.checkFields" (dict "path" (printf "%s.%s" $.path $name) "schema" $schema "value" $field) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
