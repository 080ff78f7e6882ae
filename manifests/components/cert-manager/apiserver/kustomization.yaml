# Uses cert-manager for the API server's serving certificate, which the server reloads without a
# restart. A Job creates the APIService, and cert-manager keeps its caBundle up to date.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- certificates.yaml
- registration.yaml
