# PodMonitors and alert rules for the Prometheus operator, and a dashboard ConfigMap for Grafana's
# sidecar.
#
# To admit a Prometheus in another namespace than monitoring, copy the patch below to your overlay, and change the
# name.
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
patches:
# The proxies' metrics name all tenants. Select Prometheus by its namespace, because a tenant can
# give its own pods any label.
- target:
    kind: NetworkPolicy
    name: holdfast-proxy
  patch: |-
    - op: add
      path: /spec/ingress/-
      value:
        from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
        ports: [{port: 8405}, {port: 9445}]
