# Many servers match /users/a%2Fb/edit against /users/[^/]+/edit. Beside such a protected expression, the guards of other
# Ingresses demand literal separators.
kind: Ingress
metadata: {namespace: a, name: open}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/use-regex: 'true'
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: '/users/[^/]+/edit', pathType: ImplementationSpecific}]}}
