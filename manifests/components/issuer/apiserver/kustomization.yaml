# Uses holdfast-issuer to manage the serving certificate and the APIService. Do not combine it
# with the cert-manager component.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- deployment.yaml
- rbac.yaml
- secrets.yaml
