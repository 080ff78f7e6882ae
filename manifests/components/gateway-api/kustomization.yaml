# Serves the Gateways of the class holdfast. Install the Gateway API's standard CRDs first. Then add this
# component to the kustomization that has the template, such as manifests/examples, after fleet-namespace.
# Delete those Gateways before you remove it, because the fleet needs the RBAC while it serves their routes.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- class.yaml
- rbac.yaml
patches:
- target: {kind: HAProxyTemplateConfig}
  patch: |-
    apiVersion: haproxy-haptic.org/v1alpha1
    kind: HAProxyTemplateConfig
    metadata: {name: any}
    spec:
      ingress:
        gatewayAPI:
          class: holdfast
          # Replace this with the Gateways that may share the fleet's address. Never list an internal one in a
          # public fleet. Whoever can write a listed Gateway can take the host of any route.
          gateways: ["examples/*"]
# This also makes the build fail unless the kustomization has exactly one template.
replacements:
- source: {kind: HAProxyTemplateConfig, fieldPath: metadata.namespace}
  targets:
  - select: {kind: ClusterRoleBinding, name: holdfast-controller-gateway-api}
    fieldPaths: [subjects.0.namespace]
    options: {create: true}
