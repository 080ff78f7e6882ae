apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast-apiserver-log
  namespace: holdfast-log
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, create, update, delete]
# The Lease tells the next recorder up to when the log is complete.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [holdfast-recorder]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: holdfast-apiserver-log
  namespace: holdfast-log
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: holdfast-apiserver-log
subjects:
- kind: ServiceAccount
  name: holdfast-apiserver
  namespace: holdfast-system
