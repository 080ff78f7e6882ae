# If two Ingresses have the same host and path, the older one is served, and the newer one reports PathTaken.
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
    nginx.ingress.kubernetes.io/limit-rps: '1'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
