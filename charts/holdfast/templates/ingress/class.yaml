{{- if .Values.ingress.enabled }}
{{- range $i, $namespace := include "holdfast.fleets" . | fromJsonArray }}
{{- range $j, $name := prepend ($.Values.ingress.additionalClassNames | default list) $.Values.ingress.className | uniq }}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: {{ include "holdfast.ingressClass" (dict "root" $ "namespace" $namespace "name" $name) | quote }}
  {{- include "holdfast.labels" (list $) }}
  {{- $annotations := dict }}
  {{- if and $.Values.ingress.defaultClass (eq $i 0) (eq $j 0) }}
  {{- $_ := set $annotations "ingressclass.kubernetes.io/is-default-class" "true" }}
  {{- end }}
  {{- /* Argo CD does not compare hooks, so without this it would not notice a change of the template. */}}
  {{- if $.Values.setupJob.enabled }}
  {{- $_ := set $annotations "checksum/template" (include "holdfast.templates" $ | sha256sum) }}
  {{- end }}
  {{- with $annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  controller: github.com/holdfast-project/holdfast
{{- end }}
{{- end }}
{{- end }}
