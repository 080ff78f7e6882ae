apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: bench-viewer
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: retained-viewer}
subjects:
- {apiGroup: rbac.authorization.k8s.io, kind: User, name: bench-viewer}
