# The demo. It runs one API server replica, because a standby is useless on a single node.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../base/crd
- ../../base/apiserver
- blocklist
- fleet
- gateway.yaml
- web
components:
- ../../components/change-log
- ../../components/gateway-api
- ../../components/served-routes
- ../../components/issuer/apiserver
patches:
# Serve the fleet's namespace.
- target:
    kind: Deployment
    name: holdfast-apiserver
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --namespaces=edge
# The demo's own Gateway, and those of the examples.
- target: {kind: HAProxyTemplateConfig}
  patch: |-
    - {op: replace, path: /spec/ingress/gatewayAPI/gateways, value: [web/public, "examples/*"]}
