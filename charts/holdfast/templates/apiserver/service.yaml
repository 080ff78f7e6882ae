{{- if .Values.apiserver.enabled }}
apiVersion: v1
kind: Service
metadata:
  name: holdfast-apiserver
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $ (dict "app.kubernetes.io/name" "holdfast-apiserver")) }}
spec:
  {{- /* With a standby, the active replica writes its own address into the EndpointSlice. */}}
  {{- if not (include "holdfast.standby" .) }}
  selector:
    app.kubernetes.io/name: holdfast-apiserver
  {{- end }}
  ports:
  # A single replica has its own port name, so that an EndpointSlice left by two replicas is ignored.
  - name: {{ if include "holdfast.standby" . }}https{{ else }}https-single{{ end }}
    port: 443
    targetPort: https
{{- end }}
