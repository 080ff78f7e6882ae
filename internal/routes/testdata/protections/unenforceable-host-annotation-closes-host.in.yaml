# If an annotation for the whole host cannot be enforced, all routes of the namespace on that host are closed. ACME
# challenges and other hosts stay open.
kind: Ingress
metadata: {namespace: a, name: open}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: b
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: missing
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /b}]}}
---
kind: Ingress
metadata: {namespace: a, name: c}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /c}, {path: /.well-known/acme-challenge/t}]}}
  - {host: y.example, http: {paths: [{path: /}]}}
