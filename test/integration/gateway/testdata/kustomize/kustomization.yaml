apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../../../../manifests/overlays/full
- ../../../../../manifests/examples
components:
- ../../../../../manifests/components/gateway-api
patches:
# All pods of the development cluster share one network namespace.
- target: {kind: HAProxyTemplateConfig}
  patch: |-
    - {op: add, path: /spec/ingress/listeners, value: {addresses: ["${POD_IP}"]}}
    - {op: replace, path: /spec/ingress/gatewayAPI/gateways, value: ["default/*"]}
