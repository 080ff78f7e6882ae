# The APIService is not part of any manifest, because an unavailable APIService stalls namespace
# deletion in the whole cluster. holdfast-issuer uses these permissions to create it once the API
# server responds. The ClusterRoleBinding owns the APIService, so deleting the binding deletes it
# too.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: holdfast-issuer
  namespace: holdfast-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-issuer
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
  resourceNames: [holdfast-system]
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
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: holdfast-issuer
subjects:
- kind: ServiceAccount
  name: holdfast-issuer
  namespace: holdfast-system
