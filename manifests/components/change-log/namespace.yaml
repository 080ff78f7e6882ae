# Holds the change log and its signing key. Anyone who can read both Secrets and PodTemplates here can
# forge records.
apiVersion: v1
kind: Namespace
metadata:
  name: holdfast-log
  # Argo CD and Flux must not prune this, because that would delete the change log.
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
