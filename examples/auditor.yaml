apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: alice-auditor
  # The namespace of the fleet, not that of an application.
  namespace: edge
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: retained-auditor
subjects:
- apiGroup: rbac.authorization.k8s.io
  kind: User
  name: alice
