# A template that is valid under both HAPTIC's and Holdfast's CRDs.
apiVersion: haproxy-haptic.org/v1alpha1
kind: HAProxyTemplateConfig
metadata:
  name: edge
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: holdfast-proxy
  haproxyConfig:
    template: |
      global
        default-path config
      # nothing to serve
