apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-apiserver-ingresses
rules:
# A recreated namespace must not show the routes of its previous owner.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [list, watch]
# Without this rule, the views cannot tell whether an edit is pending.
- apiGroups: [networking.k8s.io]
  resources: [ingresses, ingressclasses]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: holdfast-apiserver-ingresses
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: holdfast-apiserver-ingresses
subjects:
- kind: ServiceAccount
  name: holdfast-apiserver
  namespace: holdfast-system
