apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: edge
resources:
- ../../../../../../manifests/base/controller
- ../../../../../../manifests/base/recovery
- ../../../../../../manifests/base/endpoints
- ../../../../../../manifests/base/proxy
- ../../../../../../manifests/base/served
- ../../../../../../manifests/examples
components:
- ../../../../../../manifests/components/issuer/fleet
patches:
# All pods in the development cluster share one network namespace.
- target:
    kind: HAProxyTemplateConfig
  patch: |-
    - op: add
      path: /spec/ingress/listeners
      value: {addresses: ["${POD_IP}"]}
