{{- define "holdfast.templates" }}
{{- if .Values.ingress.enabled }}
{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
{{- $template := $.Files.Get "files/ingress.yaml" | fromYaml }}
{{- $_ := set $template.metadata "namespace" $namespace }}
{{- with $.Values.commonLabels }}{{ $_ := set $template.metadata "labels" . }}{{ end }}
{{- $context := $template.spec.templatingSettings.extraContext }}
{{- $_ := set $context.ingress "class" (include "holdfast.ingressClass" (dict "root" $ "namespace" $namespace)) }}
{{- range $.Values.ingress.additionalClassNames }}
{{- $class := include "holdfast.ingressClass" (dict "root" $ "namespace" $namespace "name" .) }}
{{- $_ := set $context.ingress "additionalClasses" (append ($context.ingress.additionalClasses | default list) $class) }}
{{- end }}
{{- $_ := set $context.ingress.publishService "namespace" $namespace }}
{{- $_ := set $context.ingress.fallbackCertificate "namespace" $namespace }}
{{- include "holdfast.setListeners" (dict "root" $ "spec" $template.spec) }}
{{- $_ := mergeOverwrite $context (pick $.Values.proxy "proxyProtocol" "maxConnections" "accessLog" "accessLogFormat") (deepCopy ($.Values.ingress.extraContext | default dict)) }}
{{- if $.Values.ingress.ignoreTraffic }}
{{- $_ := set $template.spec.rollout "ignoreTraffic" true }}
{{- end }}
{{- range $field, $value := pick $.Values.ingress "earlierCheckpoints" "earlierCheckpointsMaxAge" }}
{{- if not (kindIs "invalid" $value) }}
{{- $_ := mergeOverwrite $template.spec (dict "controller" (dict "configPublishing" (dict $field $value))) }}
{{- end }}
{{- end }}
{{- $_ := mergeOverwrite $template.spec (deepCopy ($.Values.ingress.spec | default dict)) }}
---
{{ include "holdfast.kept" $template }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Otherwise the Job in setup.yaml applies the templates. */}}
{{- if not .Values.setupJob.enabled }}
{{- include "holdfast.templates" . }}
{{- end }}
