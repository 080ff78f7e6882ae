# RBAC for the built-in template. It lets the controller watch the template's inputs in all
# namespaces, report problems as events, and write addresses to the Ingress status.
#
# This grants read access to all Secrets and ConfigMaps, although the controller watches only some. To narrow
# it, set spec.ingress.watch.namespaces, and grant access to them only in those namespaces and in those
# of the Secrets that other settings name.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-controller-ingress
rules:
- apiGroups: [networking.k8s.io]
  resources: [ingresses, ingressclasses]
  verbs: [list, watch]
- apiGroups: [networking.k8s.io]
  resources: [ingresses/status]
  verbs: [patch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [namespaces, services, secrets]
  verbs: [list, watch]
# The controller watches only the ConfigMaps that custom-headers and auth-proxy-set-headers name, each by its name.
# Without this rule, only the Ingresses with those annotations are closed.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [events]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: holdfast-controller-ingress
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: holdfast-controller-ingress
subjects:
- kind: ServiceAccount
  name: holdfast-controller
  # kustomization.yaml adds the namespace of the template.
