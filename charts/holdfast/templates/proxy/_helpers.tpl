{{- /* The ports on which HAProxy accepts traffic, as JSON. */}}
{{- define "holdfast.proxyPorts" }}
{{- merge dict (.Values.proxy.containerPorts | default dict) (dict "http" 8080 "https" 8443) | toJson }}
{{- end }}

{{- /* The listener settings in the value spec, of the built-in template or of a custom template, as JSON. */}}
{{- define "holdfast.givenListeners" }}
{{- $spec := .Values.spec | default dict }}
{{- ($spec.ingress).listeners | default ((($spec.templatingSettings).extraContext).ingress).listeners | default dict | toJson }}
{{- end }}

{{- /*
The externalTrafficPolicy of the proxies' Service. With Cluster, clients appear with the address of a
node, and so pass an allow list for private networks. validate.yaml refuses the default wherever it could do harm.
*/}}
{{- define "holdfast.externalTrafficPolicy" }}
{{- $v := .Values.proxy.service }}
{{- $v.externalTrafficPolicy | default (ternary "Local" "" (eq $v.type "LoadBalancer")) }}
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

{{- /* The fields of spec.ingress.listeners for which the pods need another value than the default, as YAML. */}}
{{- define "holdfast.listeners" }}
{{- $ports := include "holdfast.proxyPorts" . | fromJson }}
{{- if ne (int $ports.http) 8080 }}
httpPort: {{ $ports.http }}
{{- end }}
{{- if ne (int $ports.https) 8443 }}
httpsPort: {{ $ports.https }}
{{- end }}
{{- if .Values.proxy.hostNetwork }}
{{- /* The kubelet and the canary send their probes to the pod's address. */}}
statusAddresses: ["${POD_IP}"]
metricsAddresses: [{{ ternary "${POD_IP}" "127.0.0.1" (empty (include "holdfast.localMetrics" .)) | quote }}]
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
