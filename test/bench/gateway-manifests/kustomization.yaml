# The installation that hack/bench/bench.sh peers -kind=HTTPRoute measures.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../peers-manifests
components:
- ../../../manifests/components/gateway-api
patches:
- target: {kind: HAProxyTemplateConfig}
  patch: |-
    - {op: replace, path: /spec/ingress/gatewayAPI/gateways, value: [bench-apps/public]}
