# Lets the controllers and the recovery controller send endpoints to the proxies, with any template.
# To narrow it, bind the role only in some namespaces, and pass them to --endpoint-namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-endpoints
rules:
- apiGroups: [""]
  resources: [services]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
---
# Each fleet needs a binding with its own name.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: holdfast-endpoints
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: holdfast-endpoints
subjects:
- kind: ServiceAccount
  name: holdfast-controller
- kind: ServiceAccount
  name: holdfast-recovery
