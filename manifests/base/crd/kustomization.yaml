apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- haproxy-haptic.org_haproxycfgs.yaml
- haproxy-haptic.org_haproxycrtlistfiles.yaml
- haproxy-haptic.org_haproxygeneralfiles.yaml
- haproxy-haptic.org_haproxymapfiles.yaml
- haproxy-haptic.org_haproxytemplateconfigs.yaml
- pin-policy.yaml
- priority.yaml
patches:
# Argo CD and Flux must not prune a CRD, because that would delete the checkpoints.
- target: {kind: CustomResourceDefinition}
  patch: |-
    - {op: add, path: /metadata/annotations/argocd.argoproj.io~1sync-options, value: "Prune=false,Delete=false"}
    - {op: add, path: /metadata/annotations/kustomize.toolkit.fluxcd.io~1prune, value: disabled}
