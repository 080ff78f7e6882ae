{{- if .Values.apiserver.enabled }}
# Shows what is retained and whether it verifies, but no content. Aggregated into the built-in
# view role.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: retained-viewer
  {{- include "holdfast.labels" (list $ (dict "rbac.authorization.k8s.io/aggregate-to-view" "true")) }}
rules:
- apiGroups: [retained.haproxy-haptic.org]
  resources: [retainedcheckpoints, deploymentintents, servedroutes, changerecords]
  verbs: [get, list, watch]
- apiGroups: [retained.haproxy-haptic.org]
  resources: [retainedcheckpoints/files, retainedcheckpoints/attestation, deploymentintents/publickey, servedroutes/history]
  verbs: [get]
---
# Also allows reading the configuration text and auxiliary files that are not secret. It is not
# aggregated into any built-in role, because a configuration can contain credentials.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: retained-config-reader
  {{- include "holdfast.labels" (list $) }}
rules:
- apiGroups: [retained.haproxy-haptic.org]
  resources: [retainedcheckpoints, deploymentintents, servedroutes, changerecords]
  verbs: [get, list, watch]
- apiGroups: [retained.haproxy-haptic.org]
  resources: [retainedcheckpoints/files, retainedcheckpoints/attestation, deploymentintents/publickey, servedroutes/history]
  verbs: [get]
- apiGroups: [retained.haproxy-haptic.org]
  resources: [retainedcheckpoints/config, changerecords/config, changerecords/content]
  verbs: [get]
---
# Also allows reading events, and the stored objects that "kubectl retained verify" checks. It
# grants nothing on Secrets, which hold private keys, so verify reports certificates as Unknown.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: retained-auditor
  {{- include "holdfast.labels" (list $) }}
rules:
- apiGroups: [retained.haproxy-haptic.org]
  resources: [retainedcheckpoints, deploymentintents, servedroutes, changerecords]
  verbs: [get, list, watch]
- apiGroups: [retained.haproxy-haptic.org]
  resources: [retainedcheckpoints/files, retainedcheckpoints/attestation, deploymentintents/publickey, servedroutes/history]
  verbs: [get]
- apiGroups: [retained.haproxy-haptic.org]
  resources: [retainedcheckpoints/config, changerecords/config, changerecords/content]
  verbs: [get]
- apiGroups: [haproxy-haptic.org]
  resources: [haproxytemplateconfigs, haproxycfgs, haproxymapfiles, haproxygeneralfiles, haproxycrtlistfiles]
  verbs: [get, list, watch]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, watch]
- apiGroups: ["", events.k8s.io]
  resources: [events]
  verbs: [get, list, watch]
---
# Allows the previews of "kubectl retained diff", "rollback" and "resume", and the status and history
# commands. It needs a ClusterRoleBinding, because the previews read the inputs of all tenants.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: retained-previewer
  {{- include "holdfast.labels" (list $) }}
rules:
- apiGroups: [retained.haproxy-haptic.org]
  resources: [retainedcheckpoints, deploymentintents, servedroutes, changerecords]
  verbs: [get, list]
- apiGroups: [retained.haproxy-haptic.org]
  resources: [retainedcheckpoints/files, changerecords/content, deploymentintents/publickey, servedroutes/history]
  verbs: [get]
- apiGroups: [haproxy-haptic.org]
  resources: [haproxytemplateconfigs, haproxycfgs, haproxymapfiles, haproxygeneralfiles, haproxycrtlistfiles]
  verbs: [get, list]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [list]
- apiGroups: [networking.k8s.io]
  resources: [ingresses, ingressclasses]
  verbs: [get, list]
- apiGroups: [""]
  resources: [services, namespaces]
  verbs: [get, list]
# Strict mode renders the endpoints.
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list]
{{- if ($.Values.gatewayAPI).enabled }}
---
# Bind this role together with retained-previewer.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: retained-previewer-gateway-api
  {{- include "holdfast.labels" (list $) }}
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
{{- end }}
{{- end }}
