# The only objects that the API server writes. "create" lets it restore a deleted one. With
# resourceNames, that verb works only through update or server-side apply.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast-apiserver:active
  namespace: holdfast-system
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [holdfast-apiserver]
  verbs: [get, update, create]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  resourceNames: [holdfast-apiserver-active]
  verbs: [get, update, patch, create]
# The aggregator of Kubernetes 1.33 and earlier reads Endpoints instead of EndpointSlices.
- apiGroups: [""]
  resources: [endpoints]
  resourceNames: [holdfast-apiserver]
  verbs: [get, update, patch, create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: holdfast-apiserver:active
  namespace: holdfast-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: holdfast-apiserver:active
subjects:
- kind: ServiceAccount
  name: holdfast-apiserver
  namespace: holdfast-system
