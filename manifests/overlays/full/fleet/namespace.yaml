apiVersion: v1
kind: Namespace
metadata:
  name: FLEET_NAMESPACE # set by components/fleet-namespace
  # Argo CD and Flux must not prune this, because that would delete the checkpoints.
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
