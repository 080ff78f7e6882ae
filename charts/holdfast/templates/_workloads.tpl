{{- /*
The start of a Deployment, up to the pod's common fields. The caller continues the pod's spec.

Arguments: root, values (of the workload), name, namespace, app (the name label), replicas (null if
an autoscaler decides), and optionally strategy and tolerations.
*/}}
{{- define "holdfast.deployment" -}}
{{- $selector := dict "app.kubernetes.io/name" .app -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .name }}
  namespace: {{ .namespace | quote }}
  {{- include "holdfast.labels" (list .root $selector .values.deploymentLabels) }}
  {{- with .values.deploymentAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- if not (kindIs "invalid" .replicas) }}
  replicas: {{ .replicas }}
  {{- end }}
  {{- with .values.minReadySeconds }}
  minReadySeconds: {{ int . }}
  {{- end }}
  {{- with .strategy }}
  strategy: {{- toYaml . | nindent 4 }}
  {{- end }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    {{- include "holdfast.pod" (dict "root" .root "values" .values "selector" $selector "tolerations" .tolerations) | nindent 4 }}
{{- end }}

{{- /* A pod's metadata and common fields. Arguments: root, values, selector, tolerations. */}}
{{- define "holdfast.pod" -}}
{{- $v := .values }}
{{- $metadata := dict }}
{{- /* The API server watches only the pods that have this label. */}}
{{- $component := ternary (dict "app.kubernetes.io/component" "loadbalancer") (dict) (eq (get .selector "app.kubernetes.io/name") "holdfast-proxy") }}
{{- with merge dict .selector ($v.podLabels | default dict) $component (.root.Values.commonLabels | default dict) }}{{ $_ := set $metadata "labels" . }}{{ end }}
{{- with $v.podAnnotations }}{{ $_ := set $metadata "annotations" . }}{{ end }}
{{- with $metadata -}}
metadata: {{- toYaml . | nindent 2 }}
{{ end -}}
spec:
  {{- with concat ((.root.Values.global | default dict).imagePullSecrets | default list) ($v.imagePullSecrets | default list) | uniq }}
  imagePullSecrets: {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- with $v.podSecurityContext }}
  securityContext: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $v.priorityClassName }}
  priorityClassName: {{ quote . }}
  {{- end }}
  {{- /* This is no default in values.yaml, because --reuse-values would omit it. */}}
  nodeSelector: {{- merge dict ($v.nodeSelector | default dict) (dict "kubernetes.io/os" "linux") | toYaml | nindent 4 }}
  {{- with concat (.tolerations | default list) ($v.tolerations | default list) }}
  tolerations: {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- with $v.affinity }}
  affinity: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- if and .selector $v.topologySpreadConstraints }}
  topologySpreadConstraints:
  {{- range $v.topologySpreadConstraints }}
  {{- set (deepCopy .) "labelSelector" (.labelSelector | default (dict "matchLabels" $.selector)) | list | toYaml | nindent 2 }}
  {{- end }}
  {{- end }}
{{- end }}

{{- /*
An image reference: an entry of images.yaml with the user's overrides. A tag or a digest replaces
both, because the chart's digest would take precedence over the user's tag.

Arguments: root, image (the key in images.yaml), values (of the container).
*/}}
{{- define "holdfast.image" }}
{{- $release := .root.Files.Get "images.yaml" | fromYaml }}
{{- $default := get $release.images .image }}
{{- $given := .values.image }}
{{- $version := ternary $default $given (empty (or $given.tag $given.digest)) }}
{{- $registry := .root.Values.imageRegistry | default $release.registry | trimSuffix "/" }}
{{- list $registry ($given.repository | default $default.repository) | compact | join "/" }}
{{- with $version.tag }}:{{ . }}{{ end }}
{{- with $version.digest }}@{{ . }}{{ end }}
{{- end }}

{{- /*
A container's common fields. Arguments: root, image, values (of the container), and optionally args,
env (a list) and fields (variables from the downward API, by name).
*/}}
{{- define "holdfast.container" -}}
{{- $v := .values -}}
image: {{ include "holdfast.image" . }}
{{- with $v.image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- $args := .args | default list }}
{{- if ne .image "haproxy" }}
{{- $logging := .root.Values.logging | default dict }}
{{- with $logging.level }}{{ $args = append $args (printf "--v=%d" (int .)) }}{{ end }}
{{- if eq (toString $logging.format) "json" }}{{ $args = append $args "--logging-format=json" }}{{ end }}
{{- end }}
{{- with concat $args ($v.extraArgs | default list) }}
args: {{- toYaml . | nindent 0 }}
{{- end }}
{{- $env := .env | default list }}
{{- $paths := dict "POD_NAME" "metadata.name" "POD_NAMESPACE" "metadata.namespace" "POD_UID" "metadata.uid" "POD_IP" "status.podIP" }}
{{- range .fields }}
{{- $env = append $env (dict "name" . "valueFrom" (dict "fieldRef" (dict "fieldPath" (get $paths .)))) }}
{{- end }}
{{- $replaced := list }}
{{- range $v.extraEnv }}{{ $replaced = append $replaced .name }}{{ end }}
env:
{{- range $env }}
{{- if not (has .name $replaced) }}{{ list . | toYaml | nindent 0 }}{{ end }}
{{- end }}
{{- with $v.extraEnv }}{{ toYaml . | nindent 0 }}{{ end }}
{{- with $v.resources }}
resources: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $v.containerSecurityContext }}
securityContext: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- /*
A GOMEMLIMIT below the memory limit, so that Go collects garbage before the container is
OOM-killed. Arguments: values, and perGiB, the MiB that Go may use of each GiB.
*/}}
{{- define "holdfast.goMemoryLimit" }}
{{- with dig "limits" "memory" "" (.values.resources | default dict) }}
{{- divf (mulf (include "holdfast.bytes" .) $.perGiB) 1073741824 | int }}MiB
{{- else }}off
{{- end }}
{{- end }}

{{- /* The number of bytes in a quantity. */}}
{{- define "holdfast.bytes" }}
{{- $unit := regexFind "[kKMGT]i?$" (toString .) }}
{{- $bytes := get (dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776) $unit }}
{{- mulf (trimSuffix $unit (toString .)) $bytes | int64 }}
{{- end }}

{{- /* Not empty if the fleets are large. */}}
{{- define "holdfast.isLarge" }}
{{- if eq (toString .Values.capacity) "large" }}true{{ end }}
{{- end }}

{{- /*
For large fleets, raises the memory request and limit of a container to at least the given MiB. One that
the user has removed stays absent. It prints nothing. Arguments: root, values (modified), requests, limits.
*/}}
{{- define "holdfast.raiseMemory" }}
{{- if include "holdfast.isLarge" .root }}
{{- range $kind := list "requests" "limits" }}
{{- $amounts := get ($.values.resources | default dict) $kind | default dict }}
{{- $mebibytes := get $ $kind }}
{{- if and $amounts.memory (lt (include "holdfast.bytes" ($amounts.memory | default 0) | int64) (mul $mebibytes 1048576)) }}
{{- $_ := set $amounts "memory" (printf "%dMi" $mebibytes) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* A workload's PodDisruptionBudget, if it is enabled. Arguments: root, values, name, namespace, app. */}}
{{- define "holdfast.disruptionBudget" }}
{{- $v := .values.podDisruptionBudget | default dict }}
{{- if dig "enabled" true $v }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .name }}
  namespace: {{ .namespace | quote }}
  {{- include "holdfast.labels" (list .root) }}
spec:
  {{- if kindIs "invalid" $v.minAvailable }}
  maxUnavailable: {{ dig "maxUnavailable" 1 $v | toJson }}
  {{- else }}
  minAvailable: {{ toJson $v.minAvailable }}
  {{- end }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ .app }}
{{- end }}
{{- end }}

{{- /* The probes of the controller and the issuer. */}}
{{- define "holdfast.healthProbes" -}}
ports:
- name: health
  containerPort: 8081
readinessProbe:
  httpGet: {path: /readyz, port: health}
  periodSeconds: 2
livenessProbe:
  httpGet: {path: /livez, port: health}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
{{- end }}

{{- /* An issuer's Deployment and NetworkPolicy. Arguments: root, name, namespace, args. */}}
{{- define "holdfast.issuer" -}}
{{- $v := .root.Values.issuer -}}
{{ include "holdfast.deployment" (dict "root" .root "values" $v "name" .name "app" .name "namespace" .namespace "replicas" 1 "strategy" (dict "type" "Recreate")) }}
      serviceAccountName: {{ .name }}
      containers:
      - name: issuer
        command: [holdfast-issuer]
        {{- include "holdfast.container" (dict "root" .root "image" "issuer" "values" $v "args" .args "fields" (list "POD_NAMESPACE" "POD_IP")) | nindent 8 }}
        {{- include "holdfast.healthProbes" . | nindent 8 }}
        {{- with $v.extraVolumeMounts }}
        volumeMounts: {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with $v.extraVolumes }}
      volumes: {{- toYaml . | nindent 6 }}
      {{- end }}
{{- if ne (toJson .root.Values.networkPolicy.enabled) "false" }}
---
{{ include "holdfast.healthOnlyPolicy" . }}
{{- end }}
{{- end }}

{{- /*
The pod of a Job that runs the issuer's subcommand "name". The issuer's extraArgs do not apply.
Arguments: root, name, serviceAccount, restartPolicy, args. The caller can continue the container.
*/}}
{{- define "holdfast.issuerJobPod" -}}
{{- $v := omit .root.Values.issuer "extraArgs" -}}
{{ include "holdfast.pod" (dict "root" .root "values" $v "selector" dict) }}
  serviceAccountName: {{ .serviceAccount }}
  restartPolicy: {{ .restartPolicy }}
  containers:
  - name: {{ .name }}
    command: [holdfast-issuer, {{ .name }}]
    {{- include "holdfast.container" (dict "root" .root "image" "issuer" "values" $v "args" .args "fields" (list "POD_NAMESPACE")) | nindent 4 }}
{{- end }}

{{- /* A NetworkPolicy that allows only probes and scrapes. Arguments: root, name, namespace. */}}
{{- define "holdfast.healthOnlyPolicy" -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .name }}
  namespace: {{ .namespace | quote }}
  {{- include "holdfast.labels" (list .root) }}
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: {{ .name }}
  policyTypes: [Ingress]
  ingress:
  - ports:
    - port: 8081
{{- end }}
