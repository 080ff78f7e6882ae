# An Ingress that may not use a host or a path cannot close it either. The route for / stays open.
kind: Ingress
metadata: {namespace: a, name: open}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: another namespace
---
kind: Ingress
metadata:
  namespace: b
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/auth-url: x
spec:
  rules:
  - {host: x.example, http: {paths: [{path: '/(admin|metrics)', pathType: ImplementationSpecific}, {path: /a}]}}
---
kind: Case
name: a canary
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
