# Permissions for the resources that this template watches, in addition to the controller's base
# Role.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast-controller-inputs
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [inputs]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [web-tls]
  verbs: [list, watch]
# For sending endpoints.
- apiGroups: [""]
  resources: [services]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: holdfast-controller-inputs
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: holdfast-controller-inputs
subjects:
- kind: ServiceAccount
  name: holdfast-controller
