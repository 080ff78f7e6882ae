apiVersion: v1
kind: ServiceAccount
metadata:
  name: holdfast-apiserver
  namespace: holdfast-system
---
# Allows delegated authentication and authorization (TokenReview, SubjectAccessReview).
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: holdfast-apiserver:auth-delegator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:auth-delegator
subjects:
- kind: ServiceAccount
  name: holdfast-apiserver
  namespace: holdfast-system
---
# Allows watching the front-proxy CA.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: holdfast-apiserver:extension-apiserver-authentication-reader
  namespace: kube-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: extension-apiserver-authentication-reader
subjects:
- kind: ServiceAccount
  name: holdfast-apiserver
  namespace: holdfast-system
