# The built-in template with its IngressClass and RBAC. Install it with:
# kubectl apply -k manifests/examples
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ingress-class.yaml
- ingress-rights.yaml
- ingress.yaml
replacements:
- source: {kind: HAProxyTemplateConfig, fieldPath: metadata.namespace}
  targets:
  - select: {kind: ClusterRoleBinding, name: holdfast-controller-ingress}
    fieldPaths: [subjects.0.namespace]
    options: {create: true}
components:
- ../components/fleet-namespace
