# Scrapes the controllers, issuers and proxies of all fleets.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: holdfast
  namespace: holdfast-system
spec:
  namespaceSelector:
    any: true
  selector:
    matchExpressions:
    - key: app.kubernetes.io/name
      operator: In
      values: [holdfast-controller, holdfast-recovery, holdfast-proxy, holdfast-issuer, holdfast-fleet-issuer]
  podMetricsEndpoints:
  - port: health
  # HAProxy's own metrics. The server scope is omitted, because it adds hundreds of series per
  # endpoint.
  - port: metrics
    params:
      scope: [global, frontend, backend]
