# The installation whose stored data freeze.sh saves. It is the demo without its applications.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../../manifests/base/apiserver
- ../../../manifests/overlays/demo/blocklist
- ../../../manifests/overlays/demo/fleet
components:
- ../../../manifests/components/change-log
- ../../../manifests/components/gateway-api
- ../../../manifests/components/issuer/apiserver
patches:
- target: {kind: Deployment, name: holdfast-apiserver}
  patch: |-
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --namespaces=edge}
- target: {kind: Deployment, name: proxy|holdfast-controller}
  patch: |-
    - {op: add, path: /spec/replicas, value: 1}
# The fleet starts with only Ingresses. One earlier checkpoint is enough for the pin, and keeps the files small.
- target: {kind: HAProxyTemplateConfig}
  patch: |-
    - {op: remove, path: /spec/ingress/gatewayAPI}
    - {op: replace, path: /spec/httpResources/blocklist/retain, value: true}
    - {op: add, path: /spec/controller/configPublishing, value: {earlierCheckpoints: 1}}
