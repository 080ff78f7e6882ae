{{- if .Values.apiserver.enabled }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: holdfast-apiserver
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
---
# Allows delegated authentication and authorization (TokenReview, SubjectAccessReview).
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: holdfast-apiserver:auth-delegator
  {{- include "holdfast.labels" (list $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:auth-delegator
subjects:
- kind: ServiceAccount
  name: holdfast-apiserver
  namespace: {{ .Release.Namespace | quote }}
---
# Allows watching the front-proxy CA.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: holdfast-apiserver:extension-apiserver-authentication-reader
  namespace: kube-system
  {{- include "holdfast.labels" (list $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: extension-apiserver-authentication-reader
subjects:
- kind: ServiceAccount
  name: holdfast-apiserver
  namespace: {{ .Release.Namespace | quote }}
---
# The APIService is not part of any manifest, because an unavailable APIService stalls namespace
# deletion in the whole cluster. holdfast-issuer uses these permissions to create it once the API
# server responds. The ClusterRoleBinding owns the APIService, so deleting the binding deletes it
# too.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: holdfast-issuer
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-issuer
  {{- include "holdfast.labels" (list $) }}
rules:
- apiGroups: [apiregistration.k8s.io]
  resources: [apiservices]
  resourceNames: [v1alpha1.retained.haproxy-haptic.org]
  verbs: [get, create, patch, delete]
- apiGroups: [rbac.authorization.k8s.io]
  resources: [clusterrolebindings]
  resourceNames: [holdfast-issuer]
  verbs: [get]
- apiGroups: [""]
  resources: [namespaces]
  resourceNames: [{{ .Release.Namespace }}]
  verbs: [get]
- apiGroups: [apps]
  resources: [deployments]
  resourceNames: [holdfast-apiserver]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: holdfast-issuer
  {{- include "holdfast.labels" (list $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: holdfast-issuer
subjects:
- kind: ServiceAccount
  name: holdfast-issuer
  namespace: {{ .Release.Namespace | quote }}
{{- end }}
