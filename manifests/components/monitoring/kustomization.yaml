# PodMonitors and alert rules for the Prometheus operator, and a dashboard ConfigMap for Grafana's
# sidecar.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- pods.yaml
- apiserver.yaml
- rules.yaml
configMapGenerator:
- name: holdfast-dashboard
  namespace: holdfast-system
  files:
  - holdfast.json=dashboard.json
  options:
    disableNameSuffixHash: true
    labels:
      grafana_dashboard: "1"
