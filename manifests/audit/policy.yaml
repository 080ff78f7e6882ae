# An audit policy for kube-apiserver that records every read of HAProxy configuration text, and the
# writes that change it.
#
# It is not a Kubernetes object: pass it to --audit-policy-file. If the cluster already has a policy,
# put these rules first, because the first matching rule wins. See docs/tasks/audit-a-fleet.md.
#
# Do not raise the level. Higher levels copy configurations and private keys into the log.
#
# A managed Kubernetes service usually has a fixed policy. Check that it records reads of these resources, and export
# its entries as one audit.k8s.io Event per line. Reads from before a policy applied cannot be reconstructed.
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- level: Metadata
  resources:
  # The text that the aggregated API serves.
  - group: retained.haproxy-haptic.org
    resources: [retainedcheckpoints/config, changerecords/config, changerecords/content]
  # Templates, checkpoints and stored files. All verbs and subresources are recorded, because the
  # response to a write also contains the object.
  - group: haproxy-haptic.org
  # Certificates are stored in Secrets. A policy cannot select Secrets by label, and a list of
  # namespaces would miss requests across all namespaces.
  - group: ""
    resources: [secrets]
  # A PodTemplate holds one part of the change log's signing key, so no later rule may log its body.
  - group: ""
    resources: [podtemplates]
# Writes to the other inputs of the Ingress template. Add the resources that your template watches.
- level: Metadata
  verbs: [create, update, patch, delete, deletecollection]
  resources:
  - group: networking.k8s.io
    resources: [ingresses, ingressclasses]
  - group: ""
    resources: [services, configmaps, namespaces]
  - group: gateway.networking.k8s.io
    resources: [gatewayclasses, gateways, listenersets, httproutes, grpcroutes, tlsroutes, referencegrants, backendtlspolicies]
  # The policies of other implementations close the routes that they target. Deleting one, or its CRD, opens them.
  - group: alb.networking.azure.io
    resources: [frontendtlspolicies, webapplicationfirewallpolicy]
  - group: extensions.istio.io
    resources: [wasmplugins]
  - group: gateway.envoyproxy.io
    resources: [clienttrafficpolicies, envoyextensionpolicies, securitypolicies]
  - group: gateway.kgateway.dev
    resources: [listenerpolicies, trafficpolicies]
  - group: gateway.nginx.org
    resources: [wafpolicies]
  - group: networking.gke.io
    resources: [gcpbackendpolicies]
  - group: security.istio.io
    resources: [authorizationpolicies, requestauthentications]
  - group: apiextensions.k8s.io
    resources: [customresourcedefinitions]
# The ways to reach HAProxy's sockets through the Kubernetes API.
- level: Metadata
  resources:
  - group: ""
    resources: [pods/exec, pods/attach, pods/ephemeralcontainers]
