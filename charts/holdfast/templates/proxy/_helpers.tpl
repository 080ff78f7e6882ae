{{- /* The ports on which HAProxy accepts traffic, as JSON. */}}
{{- define "holdfast.proxyPorts" }}
{{- merge dict (.Values.proxy.containerPorts | default dict) (dict "http" 8080 "https" 8443) | toJson }}
{{- end }}

{{- /* Not empty if the proxies' metrics must stay on the node's loopback address. */}}
{{- define "holdfast.localMetrics" }}
{{- $v := .Values.proxy }}
{{- if and $v.hostNetwork (not (ternary .Values.monitoring.enabled $v.hostNetworkMetrics (kindIs "invalid" $v.hostNetworkMetrics))) }}true{{ end }}
{{- end }}

{{- /*
The proxies' update strategy, as JSON. A pod that holds ports of its node must stop before its
replacement can be scheduled there.
*/}}
{{- define "holdfast.proxyStrategy" }}
{{- $v := .Values.proxy }}
{{- $default := dict "maxUnavailable" 0 }}
{{- if or $v.hostNetwork $v.hostPorts }}
{{- $default = dict "maxSurge" 0 "maxUnavailable" 1 }}
{{- else if eq (toString $v.kind) "DaemonSet" }}
{{- $default = dict "maxSurge" 1 "maxUnavailable" 0 }}
{{- end }}
{{- $v.updateStrategy | default (dict "rollingUpdate" $default) | toJson }}
{{- end }}

{{- /* Makes the Ingress library listen where the pods expect it. Arguments: root, spec (modified). */}}
{{- define "holdfast.setListeners" }}
{{- $context := .spec.templatingSettings.extraContext }}
{{- $ports := include "holdfast.proxyPorts" .root | fromJson }}
{{- $_ := set $context "httpPort" $ports.http }}
{{- $_ := set $context "httpsPort" $ports.https }}
{{- range .spec.rollout.probes }}
{{- if hasKey $ports .name }}{{ $_ := set . "port" (get $ports .name) }}{{ end }}
{{- end }}
{{- if .root.Values.proxy.hostNetwork }}
{{- /* The kubelet and the canary send their probes to the pod's address. */}}
{{- $_ := set $context "statusAddresses" (list "${POD_IP}") }}
{{- $_ := set $context "metricsAddresses" (list (ternary "${POD_IP}" "127.0.0.1" (empty (include "holdfast.localMetrics" .root)))) }}
{{- end }}
{{- end }}

{{- /* Like holdfast.deployment, for a DaemonSet. Kubernetes never evicts its pods from a failed node. */}}
{{- define "holdfast.daemonSet" -}}
{{- $selector := dict "app.kubernetes.io/name" .app -}}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: {{ .name }}
  namespace: {{ .namespace | quote }}
  {{- include "holdfast.labels" (list .root $selector .values.deploymentLabels) }}
  {{- with .values.deploymentAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with .values.minReadySeconds }}
  minReadySeconds: {{ int . }}
  {{- end }}
  updateStrategy: {{- toYaml .strategy | nindent 4 }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    {{- include "holdfast.pod" (dict "root" .root "values" (omit .values "topologySpreadConstraints") "selector" $selector) | nindent 4 }}
{{- end }}
