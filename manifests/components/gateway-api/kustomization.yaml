# Serves the Gateways of the class holdfast. Install the Gateway API's standard CRDs first. Then add this
# component to the kustomization that has the template, such as manifests/examples.
# Delete those Gateways before you remove it, because the fleet needs the RBAC while it serves their routes.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- class.yaml
- rbac.yaml
patches:
# Without a target, the build fails if the kustomization lacks the template.
- patch: |-
    apiVersion: haproxy-haptic.org/v1alpha1
    kind: HAProxyTemplateConfig
    metadata: {name: edge, namespace: edge}
    spec:
      ingress:
        gatewayAPI: {class: holdfast}
