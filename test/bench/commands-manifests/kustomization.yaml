# The installation for the benchmark of commands: full mode with the shipped settings, and the Gateway API.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../../manifests/overlays/full
- ../../../manifests/examples
- viewer.yaml
components:
- ../../../manifests/components/gateway-api
patches:
- target: {kind: HAProxyTemplateConfig}
  patch: |-
    apiVersion: haproxy-haptic.org/v1alpha1
    kind: HAProxyTemplateConfig
    metadata: {name: any}
    spec:
      ingress:
        # All pods of the development cluster share one network namespace.
        listeners: {addresses: ["${POD_IP}"]}
        gatewayAPI: {gateways: [bench-apps/public]}
