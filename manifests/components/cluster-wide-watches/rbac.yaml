# Lets the API server use one watch per kind for all namespaces. It does not include Secrets.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-apiserver:cluster-wide-watches
rules:
- apiGroups: [haproxy-haptic.org]
  resources: [haproxytemplateconfigs, haproxycfgs, haproxymapfiles, haproxygeneralfiles, haproxycrtlistfiles]
  verbs: [get, list, watch]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, watch]
- apiGroups: [""]
  resources: [pods, events]
  verbs: [list, watch]
# The change log belongs to the UID of the namespace.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: holdfast-apiserver:cluster-wide-watches
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: holdfast-apiserver:cluster-wide-watches
subjects:
- kind: ServiceAccount
  name: holdfast-apiserver
  namespace: holdfast-system
