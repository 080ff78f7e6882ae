# The benchmarks run only the API server. There is no controller or fleet, so nothing else
# modifies the stored objects.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../../manifests/base/apiserver
- namespaces.yaml
- rbac.yaml
components:
- ../../../manifests/components/change-log
patches:
# The benchmarks rewrite --namespaces as they go. They use --profiling to collect heap profiles
# and to force garbage collection before measuring memory.
- target:
    kind: Deployment
    name: holdfast-apiserver
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --profiling
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --namespaces=bench-idle
