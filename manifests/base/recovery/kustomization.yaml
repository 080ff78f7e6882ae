# The recovery controller. It sends endpoints and starts new proxies while no controller runs.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- rbac.yaml
- deployment.yaml
