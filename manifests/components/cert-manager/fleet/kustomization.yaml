# Uses cert-manager for the mutual TLS certificates of controllers and agents, which reload them
# without a restart. Apply it in the fleet's namespace.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- identities.yaml
