# If two Ingresses have the same host and path, the older one is served, even if only the newer one is protected. The
# newer one reports PathTaken.
kind: Ingress
metadata: {namespace: a, name: older}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
