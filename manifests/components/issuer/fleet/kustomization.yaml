# Uses holdfast-issuer for the mutual TLS certificates of controllers and agents. Apply it in the
# fleet's namespace. Do not combine it with the cert-manager component.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- deployment.yaml
- rbac.yaml
- secrets.yaml
