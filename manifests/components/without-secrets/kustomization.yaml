# Runs the API server without permission to read Secrets.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target:
    kind: Deployment
    name: holdfast-apiserver
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --without-secrets
- target:
    kind: Role
    name: holdfast-apiserver-secrets
  patch: |-
    $patch: delete
    apiVersion: rbac.authorization.k8s.io/v1
    kind: Role
    metadata:
      name: holdfast-apiserver-secrets
- target:
    kind: RoleBinding
    name: holdfast-apiserver-secrets
  patch: |-
    $patch: delete
    apiVersion: rbac.authorization.k8s.io/v1
    kind: RoleBinding
    metadata:
      name: holdfast-apiserver-secrets
