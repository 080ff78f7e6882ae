# Serves ServedIngresses, and lets the fleet in "edge" report on all namespaces. See docs/tasks/inspect-ingresses.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- rbac.yaml
patches:
- target: {kind: Deployment, name: holdfast-apiserver}
  patch: |-
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --ingress-fleets=edge}
