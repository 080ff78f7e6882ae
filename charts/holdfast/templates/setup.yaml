{{- /*
Deleting a CRD, a fleet's namespace or a template also deletes checkpoints. Helm deletes every
object that leaves its manifest, unless the live object still has an annotation that forbids it.
These objects are therefore never in the manifest. A Job applies them before Helm changes anything.

The crds/ directory is no alternative: Helm never upgrades it, and Helm 4 applies it over HAPTIC's
CRDs before the chart can refuse.

The Job also clears the field managers of the replica counts. Otherwise Helm 4 would stop half-way
at a Deployment that was scaled by hand.
*/}}
{{- define "holdfast.prerequisites" }}
{{- if and (eq .Values.mode "full") .Values.apiserver.enabled }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
---
{{ include "holdfast.kept" ($.Files.Get $path | fromYaml) }}
{{- end }}
{{- end }}
{{- range include "holdfast.keptNamespaces" . | fromJsonArray }}
{{- $metadata := dict "name" . }}
{{- if and $.Values.namespaceLabels (has . (include "holdfast.fleets" $ | fromJsonArray)) }}
{{- $_ := set $metadata "labels" $.Values.namespaceLabels }}
{{- end }}
{{- /* The release's own namespace already exists, but may need the labels. */}}
{{- if or $metadata.labels (ne . $.Release.Namespace) }}
---
{{ include "holdfast.kept" (dict "apiVersion" "v1" "kind" "Namespace" "metadata" $metadata) }}
{{- end }}
{{- end }}
{{- end }}

{{- if not .Values.setupJob.enabled }}
{{- include "holdfast.prerequisites" . }}
{{- else }}
{{- $full := eq .Values.mode "full" }}
{{- $name := ternary "holdfast-setup" (printf "holdfast-setup-%s" (include "holdfast.fleets" . | fromJsonArray | first) | trunc 63 | trimSuffix "-") .Values.apiserver.enabled }}
{{- $hook := dict
  "helm.sh/hook" (ternary "pre-install,pre-upgrade,pre-rollback" "pre-upgrade,pre-rollback" (ne (include "holdfast.keptNamespaces" .) "[]"))
  "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $args := list "--file=/etc/holdfast/setup/objects.yaml" }}
{{- if .Values.apiserver.enabled }}
{{- range list "holdfast-apiserver" "holdfast-issuer" }}
{{- $args = append $args (printf "--deployment=%s/%s" $.Release.Namespace .) }}
{{- end }}
{{- end }}
{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
{{- range list "proxy" "holdfast-controller" "holdfast-recovery" "holdfast-fleet-issuer" }}
{{- $args = append $args (printf "--deployment=%s/%s" $namespace .) }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
  annotations: {{- toYaml $hook | nindent 4 }}
data:
  objects.yaml: | {{- print (include "holdfast.prerequisites" .) (include "holdfast.templates" .) | trim | nindent 4 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
  annotations: {{- toYaml $hook | nindent 4 }}
---
# This is a ClusterRole because the fleets' namespaces may not exist yet. It cannot delete anything,
# and Helm removes it when the Job has succeeded.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $name }}
  {{- include "holdfast.labels" (list $) }}
  annotations: {{- toYaml $hook | nindent 4 }}
rules:
- apiGroups: [apps]
  resources: [deployments]
  resourceNames: [holdfast-apiserver, holdfast-issuer{{ if $full }}, proxy, holdfast-controller, holdfast-recovery, holdfast-fleet-issuer{{ end }}]
  verbs: [get, patch]
{{- with include "holdfast.keptNamespaces" . | fromJsonArray }}
- apiGroups: [""]
  resources: [namespaces]
  resourceNames: {{ toJson . }}
  verbs: [get, create, patch]
{{- end }}
{{- if $full }}
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames:
  {{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
  - {{ ($.Files.Get $path | fromYaml).metadata.name }}
  {{- end }}
  verbs: [get, create, patch]
- apiGroups: [haproxy-haptic.org]
  resources: [haproxytemplateconfigs]
  resourceNames: [edge]
  verbs: [create, patch]
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $name }}
  {{- include "holdfast.labels" (list $) }}
  annotations: {{- toYaml $hook | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ $name }}
subjects:
- kind: ServiceAccount
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
  annotations: {{- toYaml $hook | nindent 4 }}
    helm.sh/hook-weight: "1"
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 2
  template:
    {{- include "holdfast.issuerJobPod" (dict "root" $ "name" "setup" "serviceAccount" $name "restartPolicy" "Never" "args" $args) | nindent 4 }}
        volumeMounts:
        - {name: objects, mountPath: /etc/holdfast/setup, readOnly: true}
      volumes:
      - name: objects
        configMap:
          name: {{ $name }}
{{- end }}
