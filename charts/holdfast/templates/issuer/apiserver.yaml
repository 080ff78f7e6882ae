{{- if and .Values.apiserver.enabled (eq .Values.certificates "issuer") }}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast-issuer
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [holdfast-apiserver-ca, holdfast-apiserver-serving]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: holdfast-issuer
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: holdfast-issuer
subjects:
- kind: ServiceAccount
  name: holdfast-issuer
  namespace: {{ .Release.Namespace | quote }}
---
# The issuer fills these Secrets and has no permission to create others. They have no type, so
# that Secrets created by cert-manager can be taken over.
apiVersion: v1
kind: Secret
metadata:
  name: holdfast-apiserver-ca
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: holdfast-apiserver-serving
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
---
{{- $host := printf "holdfast-apiserver.%s.svc" .Release.Namespace }}
{{- $args := list "--authority=holdfast-apiserver-ca" (printf "--server=holdfast-apiserver-serving=%s,%s.cluster.local" $host $host) "--api-service" }}
{{ include "holdfast.issuer" (dict "root" $ "name" "holdfast-issuer" "namespace" .Release.Namespace "args" $args) }}
{{- end }}
