# The installation that make bench-peers and make bench-scale measure: full mode with the built-in template.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../../manifests/base/crd
- ../../../manifests/base/apiserver
- ../../../manifests/overlays/full/fleet
- ../../../manifests/examples
# These are the components of overlays/full, except for high-availability. Traefik also runs as one process, and the
# chart runs no election for one API server.
components:
- ../../../manifests/components/change-log
- ../../../manifests/components/served-routes
- ../../../manifests/components/issuer/apiserver
- ../../../manifests/components/network-policies/apiserver
replicas:
- {name: holdfast-controller, count: 0}
- {name: holdfast-recovery, count: 0}
- {name: proxy, count: 0}
patches:
- patch: |-
    apiVersion: haproxy-haptic.org/v1alpha1
    kind: HAProxyTemplateConfig
    metadata: {name: edge, namespace: edge}
    spec:
      ingress:
        # All pods of the development cluster share one network namespace.
        listeners: {addresses: ["${POD_IP}"]}
        # Traefik has no access log by default.
        accessLog: {enabled: false}
        # All applications of a fleet are in one namespace.
        limits: {namespaces: {"*": {routes: 0, endpoints: 0}}}
- target: {kind: Deployment, name: proxy}
  patch: |-
    - op: replace
      path: /spec/template/spec/containers/0/lifecycle/preStop/sleep/seconds
      value: 1
- target: {kind: Deployment, name: holdfast-apiserver}
  patch: |-
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --namespaces=edge}
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --profiling}
