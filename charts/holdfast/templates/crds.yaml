{{- if and (eq .Values.mode "full") .Values.apiserver.enabled }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
---
{{- /* The HAProxyTemplateConfig CRD comes first, so that it is established before an object of that kind is created. */}}
{{ include "holdfast.kept" (dict "root" $ "object" ($.Files.Get $path | fromYaml) "weight" (ternary 0 1 (contains "templateconfigs" $path))) }}
{{- end }}
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: holdfast-fleet
value: 1000000
description: Holdfast's HAProxy pods and their controllers.
{{- end }}
