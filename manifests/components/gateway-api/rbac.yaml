apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-controller-gateway-api
rules:
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses, gateways, listenersets, httproutes, grpcroutes, tlsroutes, referencegrants, backendtlspolicies]
  verbs: [list, watch]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses/status, gateways/status, listenersets/status, httproutes/status, grpcroutes/status, tlsroutes/status, backendtlspolicies/status]
  verbs: [patch]
# The controller watches only the ConfigMaps that a BackendTLSPolicy or an annotation names, each by its name.
- apiGroups: [""]
  resources: [configmaps]
  verbs: [list, watch]
# These policies close their targets. The controller keeps nothing else of them.
- apiGroups: [gateway.envoyproxy.io]
  resources: [securitypolicies, envoyextensionpolicies, clienttrafficpolicies]
  verbs: [list, watch]
- apiGroups: [security.istio.io]
  resources: [authorizationpolicies, requestauthentications]
  verbs: [list, watch]
- apiGroups: [extensions.istio.io]
  resources: [wasmplugins]
  verbs: [list, watch]
- apiGroups: [gateway.kgateway.dev]
  resources: [trafficpolicies, listenerpolicies]
  verbs: [list, watch]
- apiGroups: [gateway.nginx.org]
  resources: [wafpolicies]
  verbs: [list, watch]
- apiGroups: [alb.networking.azure.io]
  resources: [webapplicationfirewallpolicy, frontendtlspolicies]
  verbs: [list, watch]
- apiGroups: [networking.gke.io]
  resources: [gcpbackendpolicies]
  verbs: [list, watch]
# The deletion of a CRD must not be mistaken for the deletion of its objects.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames:
  - gateways.gateway.networking.k8s.io
  - httproutes.gateway.networking.k8s.io
  - grpcroutes.gateway.networking.k8s.io
  - tlsroutes.gateway.networking.k8s.io
  - listenersets.gateway.networking.k8s.io
  - referencegrants.gateway.networking.k8s.io
  - backendtlspolicies.gateway.networking.k8s.io
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: holdfast-controller-gateway-api
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: holdfast-controller-gateway-api
subjects:
- kind: ServiceAccount
  name: holdfast-controller
  # kustomization.yaml adds the namespace of the template.
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-apiserver-gateway-api
rules:
# Without these rules, the views cannot tell whether a new or edited route is pending.
- apiGroups: [gateway.networking.k8s.io]
  resources: [httproutes, grpcroutes, tlsroutes]
  verbs: [get, list, watch]
- apiGroups: [gateway.networking.k8s.io]
  resources: [gatewayclasses, gateways, listenersets]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: holdfast-apiserver-gateway-api
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: holdfast-apiserver-gateway-api
subjects:
- kind: ServiceAccount
  name: holdfast-apiserver
  namespace: holdfast-system
---
# Bind this role together with retained-previewer.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: retained-previewer-gateway-api
rules:
- apiGroups: [gateway.networking.k8s.io]
  resources: [gateways, listenersets, httproutes, grpcroutes, tlsroutes, referencegrants, backendtlspolicies]
  verbs: [list]
# A newer CRD can add defaults, which must not be mistaken for unknown fields.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames:
  - gateways.gateway.networking.k8s.io
  - httproutes.gateway.networking.k8s.io
  - grpcroutes.gateway.networking.k8s.io
  - tlsroutes.gateway.networking.k8s.io
  - listenersets.gateway.networking.k8s.io
  - referencegrants.gateway.networking.k8s.io
  - backendtlspolicies.gateway.networking.k8s.io
  verbs: [get]
- apiGroups: [gateway.envoyproxy.io]
  resources: [securitypolicies, envoyextensionpolicies, clienttrafficpolicies]
  verbs: [list]
- apiGroups: [security.istio.io]
  resources: [authorizationpolicies, requestauthentications]
  verbs: [list]
- apiGroups: [extensions.istio.io]
  resources: [wasmplugins]
  verbs: [list]
- apiGroups: [gateway.kgateway.dev]
  resources: [trafficpolicies, listenerpolicies]
  verbs: [list]
- apiGroups: [gateway.nginx.org]
  resources: [wafpolicies]
  verbs: [list]
- apiGroups: [alb.networking.azure.io]
  resources: [webapplicationfirewallpolicy, frontendtlspolicies]
  verbs: [list]
- apiGroups: [networking.gke.io]
  resources: [gcpbackendpolicies]
  verbs: [list]
