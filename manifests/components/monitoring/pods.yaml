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
  # HAProxy's own metrics. The backend and server scopes are omitted, because they add more than 80
  # series for each backend and endpoint.
  - port: metrics
    params:
      scope: [global, frontend]
