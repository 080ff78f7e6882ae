{{- define "holdfast.uninstall" }}
  annotations:
    helm.sh/hook: pre-delete
    helm.sh/hook-weight: {{ . | quote }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- if .Values.apiserver.enabled }}
# Deletes the APIService before anything else, because an unavailable APIService stalls namespace
# deletion in the whole cluster. The hook has its own RBAC objects, because an interrupted
# installation may lack the others.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: holdfast-uninstall
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
{{- template "holdfast.uninstall" 0 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-uninstall
  {{- include "holdfast.labels" (list $) }}
{{- template "holdfast.uninstall" 0 }}
rules:
- apiGroups: [apiregistration.k8s.io]
  resources: [apiservices]
  resourceNames: [v1alpha1.retained.haproxy-haptic.org]
  verbs: [delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: holdfast-uninstall
  {{- include "holdfast.labels" (list $) }}
{{- template "holdfast.uninstall" 0 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: holdfast-uninstall
subjects:
- kind: ServiceAccount
  name: holdfast-uninstall
  namespace: {{ .Release.Namespace | quote }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: holdfast-uninstall
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
{{- template "holdfast.uninstall" 1 }}
spec:
  backoffLimit: 3
  template:
    {{- include "holdfast.issuerJobPod" (dict "root" $ "name" "unregister" "serviceAccount" "holdfast-uninstall" "restartPolicy" "Never") | nindent 4 }}
{{- end }}
