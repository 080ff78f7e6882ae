# Full mode, for a cluster without HAPTIC: the CRDs, the API server, and one fleet, whose namespace
# is set in components/fleet-namespace. Apply a template afterwards, for example manifests/examples.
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
- ../../components/served-routes
- ../../components/issuer/apiserver
# To use cert-manager, replace the component above with:
# - ../../components/cert-manager/apiserver
- ../../components/network-policies/apiserver
patches:
# To serve another namespace too, add a second --namespaces argument.
- target:
    kind: Deployment
    name: holdfast-apiserver
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --namespaces=FLEET_NAMESPACE
replacements:
- source: {kind: Deployment, name: holdfast-controller, fieldPath: metadata.namespace}
  targets:
  - select: {kind: Deployment, name: holdfast-apiserver}
    fieldPaths: ["spec.template.spec.containers.0.args.[=--namespaces=FLEET_NAMESPACE$]"]
    options: {delimiter: "=", index: 1}
