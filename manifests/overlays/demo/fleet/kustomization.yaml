# The demo's fleet: controllers, proxies and their template.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: edge
resources:
- namespace.yaml
- ../../../base/controller
- ../../../base/recovery
- ../../../base/endpoints
- ../../../base/proxy
- ../../../base/served
- ../../../examples
components:
- ../../../components/issuer/fleet
patches:
- path: library.yaml
# The demo has no external load balancer to wait for, so shorten the preStop sleep.
- target:
    kind: Deployment
    name: proxy
  patch: |-
    - op: replace
      path: /spec/template/spec/containers/0/lifecycle/preStop/sleep/seconds
      value: 5
# The demo stays in its own namespace, whatever components/fleet-namespace says.
- target: {kind: ClusterRoleBinding, name: holdfast-controller-ingress}
  patch: |-
    - {op: replace, path: /subjects/0/namespace, value: edge}
