{{- /* The value spec, with the settings that must agree with the chart's other objects. Arguments: root, namespace. */}}
{{- define "holdfast.spec" }}
{{- $values := .root.Values }}
{{- $spec := deepCopy ($values.spec | default dict) }}
{{- $crd := .root.Files.Get "files/crds/haproxy-haptic.org_haproxytemplateconfigs.yaml" | fromYaml }}
{{- include "holdfast.checkFields" (dict "path" "spec" "value" $spec "schema" (first $crd.spec.versions).schema.openAPIV3Schema.properties.spec) }}
{{- $namesClass := ((($spec.templatingSettings).extraContext).ingress).class }}
{{- if and $namesClass (gt (include "holdfast.fleets" .root | fromJsonArray | len) 1) }}
{{- fail "spec.templatingSettings.extraContext.ingress.class is set, so all fleets of this release would serve the same Ingresses; install each fleet as its own release" }}
{{- end }}
{{- if not $spec.haproxyConfig }}
{{- $ingress := merge ($spec.ingress | default dict) (dict "class" (include "holdfast.ingressClass" .)) }}
{{- range $values.ingress.additionalClassNames }}
{{- $class := include "holdfast.ingressClass" (dict "root" $.root "namespace" $.namespace "name" .) }}
{{- $_ := set $ingress "additionalClasses" (append ($ingress.additionalClasses | default list) $class | uniq) }}
{{- end }}
{{- if ($values.gatewayAPI).enabled }}
{{- if not ($ingress.gatewayAPI).gateways }}
{{- fail "gatewayAPI.enabled needs spec.ingress.gatewayAPI.gateways; list the Gateways that may share the fleet's address, each as namespace/name, namespace/* or *, and no internal ones in a public fleet" }}
{{- end }}
{{- $_ := set $ingress "gatewayAPI" (set ($ingress.gatewayAPI | default dict) "class" (include "holdfast.gatewayClass" .)) }}
{{- else if hasKey $ingress "gatewayAPI" }}
{{- fail "spec.ingress.gatewayAPI is set, but the controllers would lack its RBAC; set gatewayAPI.enabled=true, or remove the field" }}
{{- end }}
{{- if pick ($ingress.listeners | default dict) "httpPort" "httpsPort" }}
{{- fail "spec.ingress.listeners.httpPort and httpsPort would not change the ports of the pods; set proxy.containerPorts instead" }}
{{- end }}
{{- with include "holdfast.listeners" .root | fromYaml }}
{{- $_ := merge $ingress (dict "listeners" .) }}
{{- end }}
{{- if include "holdfast.isLarge" .root }}
{{- $_ := merge $ingress (dict "limits" (dict "capacity" "Large")) }}
{{- else if eq (toString ($ingress.limits).capacity) "Large" }}
{{- fail "spec.ingress.limits.capacity is Large, but the pods would lack the memory; set capacity=large instead" }}
{{- end }}
{{- $_ := set $spec "ingress" $ingress }}
{{- end }}
{{- toJson $spec }}
{{- end }}

{{- define "holdfast.templates" }}
{{- if .Values.ingress.enabled }}
{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
{{- $metadata := dict "name" "edge" "namespace" $namespace }}
{{- with $.Values.commonLabels }}{{ $_ := set $metadata "labels" . }}{{ end }}
{{- $spec := include "holdfast.spec" (dict "root" $ "namespace" $namespace) | fromJson }}
{{- $template := dict "apiVersion" "haproxy-haptic.org/v1alpha1" "kind" "HAProxyTemplateConfig" "metadata" $metadata "spec" $spec }}
---
{{ include "holdfast.kept" $template }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Otherwise the Job in setup.yaml applies the templates. */}}
{{- if not .Values.setupJob.enabled }}
{{- include "holdfast.templates" . }}
{{- end }}
