# The shipped manifests with their default intervals, for the development cluster.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../../../../manifests/base/apiserver
- fleet
components:
- ../../../../../manifests/components/served-routes
- ../../../../../manifests/components/issuer/apiserver
patches:
- target:
    kind: Deployment
    name: holdfast-apiserver
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --namespaces=edge
