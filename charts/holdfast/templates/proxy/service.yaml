{{- $v := .Values.proxy.service }}
{{- $ports := dict "http" (($v.ports).http | default 80 | int) "https" (($v.ports).https | default 443 | int) }}
{{- if eq $ports.http $ports.https }}
{{- fail "proxy.service.ports must differ from each other" }}
{{- end }}
{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
---
apiVersion: v1
kind: Service
metadata:
  name: proxy
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $ (dict "app.kubernetes.io/name" "holdfast-proxy") $v.labels) }}
  {{- with $v.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if ne $v.type "ClusterIP" }}
  type: {{ $v.type }}
  {{- end }}
  {{- with include "holdfast.externalTrafficPolicy" $ }}
  externalTrafficPolicy: {{ . }}
  {{- end }}
  {{- with $v.loadBalancerClass }}
  loadBalancerClass: {{ quote . }}
  {{- end }}
  {{- with $v.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- with $v.loadBalancerIP }}
  loadBalancerIP: {{ quote . }}
  {{- end }}
  {{- with $v.externalIPs }}
  externalIPs: {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- with $v.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  {{- with $v.ipFamilies }}
  ipFamilies: {{- toYaml . | nindent 2 }}
  {{- end }}
  selector:
    app.kubernetes.io/name: holdfast-proxy
  ports:
  {{- range $name, $port := $ports }}
  - name: {{ $name }}
    port: {{ $port }}
    targetPort: {{ $name }}
    {{- with get ($v.nodePorts | default dict) $name }}
    nodePort: {{ . }}
    {{- end }}
  {{- end }}
{{- end }}
