apiVersion: v1
kind: ServiceAccount
metadata:
  name: holdfast-controller
---
# The controller writes only in the template's namespace. Permissions for resources that a
# template watches in other namespaces are granted separately.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast-controller
rules:
- apiGroups: [haproxy-haptic.org]
  resources: [haproxytemplateconfigs]
  verbs: [get, list, watch]
- apiGroups: [haproxy-haptic.org]
  resources: [haproxytemplateconfigs/status]
  verbs: [update]
- apiGroups: [haproxy-haptic.org]
  resources: [haproxycfgs, haproxymapfiles, haproxygeneralfiles, haproxycrtlistfiles]
  verbs: [get, list, create, update, delete]
- apiGroups: [haproxy-haptic.org]
  resources: [haproxycfgs/status]
  verbs: [update, patch]
- apiGroups: [haproxy-haptic.org]
  resources: [haproxymapfiles/status, haproxygeneralfiles/status, haproxycrtlistfiles/status]
  verbs: [update, patch]
# Required for blockOwnerDeletion when the OwnerReferencesPermissionEnforcement admission plugin
# is enabled.
- apiGroups: [haproxy-haptic.org]
  resources: [haproxytemplateconfigs/finalizers, haproxycfgs/finalizers]
  verbs: [update]
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, create, update, delete]
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch]
# Optional. The dry run of recovery uses these to check whether more proxy pods could be created.
- apiGroups: [apps]
  resources: [replicasets, daemonsets]
  verbs: [get, list]
- apiGroups: [""]
  resources: [resourcequotas]
  verbs: [list]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, create, update, delete]
- apiGroups: [""]
  resources: [events]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: holdfast-controller
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: holdfast-controller
subjects:
- kind: ServiceAccount
  name: holdfast-controller
