# A fleet for about 8,000 applications. Add this component both to the overlay and to the kustomization that has your
# template. Read docs/tasks/capacity.md before you remove it.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: HAProxyTemplateConfig}
  patch: |-
    apiVersion: haproxy-haptic.org/v1alpha1
    kind: HAProxyTemplateConfig
    metadata: {name: any}
    spec:
      ingress:
        limits: {capacity: Large}
- target: {kind: Deployment, name: holdfast-controller}
  patch: |-
    - {op: test, path: /spec/template/spec/containers/0/name, value: controller}
    - {op: replace, path: /spec/template/spec/containers/0/resources/requests/memory, value: 1792Mi}
    - {op: replace, path: /spec/template/spec/containers/0/resources/limits/memory, value: 3072Mi}
    - {op: test, path: /spec/template/spec/containers/0/env/1/name, value: GOMEMLIMIT}
    - {op: replace, path: /spec/template/spec/containers/0/env/1/value, value: 1536MiB}
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --large-fleet}
- target: {kind: Deployment, name: holdfast-recovery}
  patch: |-
    - {op: test, path: /spec/template/spec/containers/0/name, value: controller}
    - {op: replace, path: /spec/template/spec/containers/0/resources/requests/memory, value: 896Mi}
    - {op: replace, path: /spec/template/spec/containers/0/resources/limits/memory, value: 3072Mi}
    - {op: test, path: /spec/template/spec/containers/0/env/1/name, value: GOMEMLIMIT}
    - {op: replace, path: /spec/template/spec/containers/0/env/1/value, value: 1536MiB}
- target: {kind: Deployment, name: holdfast-apiserver}
  patch: |-
    - {op: test, path: /spec/template/spec/containers/0/name, value: apiserver}
    - {op: replace, path: /spec/template/spec/containers/0/resources/requests/memory, value: 768Mi}
    - {op: replace, path: /spec/template/spec/containers/0/resources/limits/memory, value: 1280Mi}
    - {op: test, path: /spec/template/spec/containers/0/env/0/name, value: GOMEMLIMIT}
    - {op: replace, path: /spec/template/spec/containers/0/env/0/value, value: 1100MiB}
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --large-fleets}
- target: {kind: Deployment, name: proxy}
  patch: |-
    - {op: test, path: /spec/template/spec/initContainers/0/name, value: init}
    - {op: replace, path: /spec/template/spec/initContainers/0/resources/requests/memory, value: 512Mi}
    - {op: replace, path: /spec/template/spec/initContainers/0/resources/limits/memory, value: 1280Mi}
    - {op: test, path: /spec/template/spec/containers/0/name, value: haproxy}
    - {op: replace, path: /spec/template/spec/containers/0/resources/requests/memory, value: 768Mi}
    - {op: replace, path: /spec/template/spec/containers/0/resources/limits/memory, value: 5120Mi}
    - {op: test, path: /spec/template/spec/containers/1/name, value: agent}
    - {op: replace, path: /spec/template/spec/containers/1/resources/requests/memory, value: 512Mi}
    - {op: replace, path: /spec/template/spec/containers/1/resources/limits/memory, value: 1280Mi}
    - {op: add, path: /spec/template/spec/containers/1/args/-, value: --large-fleet}
    - {op: test, path: /spec/template/spec/containers/2/name, value: auth}
    - {op: replace, path: /spec/template/spec/containers/2/resources/requests/memory, value: 64Mi}
    - {op: replace, path: /spec/template/spec/containers/2/resources/limits/memory, value: 1280Mi}
    - {op: test, path: /spec/template/spec/containers/2/env/0/name, value: GOMEMLIMIT}
    - {op: replace, path: /spec/template/spec/containers/2/env/0/value, value: 960MiB}
