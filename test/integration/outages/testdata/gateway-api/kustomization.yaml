# The class and the RBAC of the Gateway API. The scenarios edit the template themselves.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../../../../manifests/examples
components:
- ../../../../../manifests/components/gateway-api
patches:
- target: {kind: HAProxyTemplateConfig}
  patch: |-
    $patch: delete
    apiVersion: haproxy-haptic.org/v1alpha1
    kind: HAProxyTemplateConfig
    metadata: {name: edge}
