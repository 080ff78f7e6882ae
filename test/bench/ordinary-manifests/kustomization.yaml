# The installation for the benchmark of ordinary applications: full mode with the shipped replicas, limits and intervals.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../../manifests/overlays/full
- ../../../manifests/examples
patches:
- patch: |-
    apiVersion: haproxy-haptic.org/v1alpha1
    kind: HAProxyTemplateConfig
    metadata: {name: edge, namespace: edge}
    spec:
      ingress:
        # All pods of the development cluster share one network namespace.
        listeners: {addresses: ["${POD_IP}"]}
# With its lowest bounds, the change log fills early, and its growth does not look like a leak.
- target: {kind: Deployment, name: holdfast-apiserver}
  patch: |-
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --change-log-max-records=100}
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --change-log-max-bytes=1048576}
# The Go runtime logs the live heap after each garbage collection.
- target: {kind: Deployment, name: holdfast-.*}
  patch: |-
    - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: GODEBUG, value: gctrace=1}}
- target: {kind: Deployment, name: proxy}
  patch: |-
    - {op: add, path: /spec/template/spec/containers/1/env/-, value: {name: GODEBUG, value: gctrace=1}}
    - {op: add, path: /spec/template/spec/containers/2/env/-, value: {name: GODEBUG, value: gctrace=1}}
