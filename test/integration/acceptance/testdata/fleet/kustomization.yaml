# The fleet of every acceptance test: the real controllers and proxies, and a template whose
# rendering can be blocked. Each test sets its own namespace. There is no recovery controller, so
# that only a leader that cannot render starts pods, as in the decision records.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../../../../manifests/base/controller
- ../../../../../manifests/base/proxy
- template.yaml
- inputs.yaml
- rights.yaml
patches:
# Shorten the preStop delay, because no load balancer has to notice terminating pods.
- target:
    kind: Deployment
    name: proxy
  patch: |-
    - op: replace
      path: /spec/template/spec/containers/0/lifecycle/preStop/sleep/seconds
      value: 5
- target:
    kind: Deployment
    name: holdfast-controller
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --endpoint-namespaces=$(POD_NAMESPACE)
