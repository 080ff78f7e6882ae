# Records what was deployed and tampered with. See docs/tasks/manage-the-change-log.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- namespace.yaml
- rbac.yaml
patches:
- target: {kind: Deployment, name: holdfast-apiserver}
  patch: |-
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --change-log-namespace=holdfast-log}
