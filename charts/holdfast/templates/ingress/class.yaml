{{- if .Values.ingress.enabled }}
{{- range $i, $namespace := include "holdfast.fleets" . | fromJsonArray }}
---
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: {{ include "holdfast.ingressClass" (dict "root" $ "namespace" $namespace) | quote }}
  {{- if and $.Values.ingress.defaultClass (eq $i 0) }}
  annotations:
    ingressclass.kubernetes.io/is-default-class: "true"
  {{- end }}
spec:
  controller: github.com/holdfast-project/holdfast
{{- end }}
{{- end }}
