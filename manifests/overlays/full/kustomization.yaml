# Full mode, for a cluster without HAPTIC: the CRDs, the API server, and one fleet in the
# namespace "edge". Apply a template afterwards, for example manifests/examples.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../base/crd
- ../../base/apiserver
- fleet
components:
# Tools that use API discovery stall while an aggregated API is unavailable, so run a standby.
- ../../components/high-availability
- ../../components/change-log
- ../../components/served-ingresses
- ../../components/issuer/apiserver
# To use cert-manager, replace the component above with:
# - ../../components/cert-manager/apiserver
- ../../components/network-policies/apiserver
patches:
- target:
    kind: Deployment
    name: holdfast-apiserver
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --namespaces=edge
