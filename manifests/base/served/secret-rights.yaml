# Checkpoints store certificates in Secrets. The API server hashes their content and discards it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast-apiserver-secrets
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: holdfast-apiserver-secrets
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: holdfast-apiserver-secrets
subjects:
- kind: ServiceAccount
  name: holdfast-apiserver
  namespace: holdfast-system
