apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- namespace.yaml
- rbac.yaml
- viewer-roles.yaml
- deployment.yaml
- service.yaml
- registration.yaml
- admission.yaml
