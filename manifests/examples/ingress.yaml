# A fleet that serves the Ingresses of the class holdfast. ingress-rights.yaml has the required RBAC.
# To list all settings, run: kubectl explain haproxytemplateconfig.spec.ingress
apiVersion: haproxy-haptic.org/v1alpha1
kind: HAProxyTemplateConfig
metadata:
  name: edge
  namespace: edge # kubectl apply -k takes it from components/fleet-namespace
  # Argo CD and Flux must not prune this, because that would delete the checkpoints.
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  ingress:
    class: holdfast
