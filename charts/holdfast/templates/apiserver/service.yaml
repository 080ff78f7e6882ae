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
  - name: https
    port: 443
    targetPort: https
{{- end }}
