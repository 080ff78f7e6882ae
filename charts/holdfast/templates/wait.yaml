{{- /*
Helm waits only for the objects in its manifest, and setup.yaml keeps the templates out of it. This
Job waits for them instead. It is a hook, because --wait does not wait for other Jobs.
*/}}
{{- $seconds := dig "waitSeconds" 240 .Values.setupJob | int }}
{{- $fleets := include "holdfast.fleets" . | fromJsonArray }}
{{- $hasControllers := ne (toString .Values.controller.replicaCount) "0" }}
{{- if and $fleets $seconds $hasControllers .Values.setupJob.enabled .Values.ingress.enabled }}
{{- $name := ternary "holdfast-wait" (printf "holdfast-wait-%s" (first $fleets) | trunc 63 | trimSuffix "-") .Values.apiserver.enabled }}
{{- $hook := dict "helm.sh/hook" "post-install,post-upgrade,post-rollback" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $args := list (printf "--timeout=%ds" $seconds) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
  annotations: {{- toYaml $hook | nindent 4 }}
{{- range $namespace := $fleets }}
{{- $args = append $args (printf "--template=%s/edge" $namespace) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
  annotations: {{- toYaml $hook | nindent 4 }}
rules:
- apiGroups: [haproxy-haptic.org]
  resources: [haproxytemplateconfigs]
  resourceNames: [edge]
  verbs: [get]
# The other rules let the Job check that the template's conditions are not those of the previous release.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [edge-report]
  verbs: [get]
- apiGroups: [apps]
  resources: [deployments]
  resourceNames: [holdfast-controller]
  verbs: [get]
- apiGroups: [""]
  resources: [pods]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
  annotations: {{- toYaml $hook | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
- kind: ServiceAccount
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
{{- end }}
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
  # The command retries by itself. Only an evicted pod is replaced.
  backoffLimit: 0
  podFailurePolicy:
    rules:
    - action: Ignore
      onPodConditions: [{type: DisruptionTarget, status: "True"}]
  template:
    {{- include "holdfast.issuerJobPod" (dict "root" $ "name" "wait" "serviceAccount" $name "restartPolicy" "Never" "args" $args) | nindent 4 }}
{{- end }}
