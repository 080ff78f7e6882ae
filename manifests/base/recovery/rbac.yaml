apiVersion: v1
kind: ServiceAccount
metadata:
  name: holdfast-recovery
---
# The recovery controller reads checkpoints. It writes only Leases and events.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast-recovery
rules:
- apiGroups: [haproxy-haptic.org]
  resources: [haproxytemplateconfigs]
  verbs: [list, watch]
- apiGroups: [haproxy-haptic.org]
  resources: [haproxycfgs]
  verbs: [get]
- apiGroups: [haproxy-haptic.org]
  resources: [haproxymapfiles, haproxygeneralfiles, haproxycrtlistfiles]
  verbs: [list]
# Checkpoints keep their certificates in Secrets.
- apiGroups: [""]
  resources: [secrets]
  verbs: [list]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [holdfast-signing-key]
  verbs: [get]
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch]
# Optional. The dry run of recovery uses these to check whether more proxy pods could be created.
- apiGroups: [apps]
  resources: [replicasets, daemonsets]
  verbs: [list]
- apiGroups: [""]
  resources: [resourcequotas]
  verbs: [list]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, create, update]
- apiGroups: [""]
  resources: [events]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: holdfast-recovery
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: holdfast-recovery
subjects:
- kind: ServiceAccount
  name: holdfast-recovery
