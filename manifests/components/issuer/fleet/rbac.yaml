apiVersion: v1
kind: ServiceAccount
metadata:
  name: holdfast-fleet-issuer
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast-fleet-issuer
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [holdfast-fleet-ca, holdfast-controller-identity, holdfast-agent-identity, holdfast-fallback-certificate]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: holdfast-fleet-issuer
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: holdfast-fleet-issuer
subjects:
- kind: ServiceAccount
  name: holdfast-fleet-issuer
