# An open path below a protected prefix of the same Service must be spelled literally. Its guard rejects /public;x and
# /%70ublic.
kind: Ingress
metadata:
  namespace: a
  name: site
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: public}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /public}]}}
