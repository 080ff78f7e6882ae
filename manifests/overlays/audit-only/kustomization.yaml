# Audit mode: only the API server, for a cluster that runs HAPTIC. It never modifies HAPTIC's
# resources. To serve another namespace, copy the "served" directory and add the namespace to
# --namespaces below.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- ../../base/apiserver
- served
components:
- ../../components/change-log
- ../../components/issuer/apiserver
# To use cert-manager, replace the component above with:
# - ../../components/cert-manager/apiserver
# If the cluster enforces NetworkPolicies, add:
# - ../../components/network-policies/apiserver
# To run without access to Secrets, add the following. Certificates, and checkpoints that contain
# them, are then reported as Unknown.
# - ../../components/without-secrets
# To serve many namespaces with one watch per kind, add:
# - ../../components/cluster-wide-watches
patches:
- target:
    kind: Deployment
    name: holdfast-apiserver
  patch: |-
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --namespaces=haptic
