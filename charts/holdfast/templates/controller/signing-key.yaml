{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
---
# The controller stores the key that signs its intents here. The manifest has no data, so that
# applying it again keeps the key.
apiVersion: v1
kind: Secret
metadata:
  name: holdfast-signing-key
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
{{- end }}
