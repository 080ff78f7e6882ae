# A longer expression normally comes first. A protected path precedes the expressions that start with less literal text.
kind: Ingress
metadata:
  namespace: a
  name: open
  annotations:
    nginx.ingress.kubernetes.io/use-regex: 'true'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: '/shop(/|$)(.*)', pathType: ImplementationSpecific}]}}
---
kind: Case
name: without a protection
---
kind: Ingress
metadata: {namespace: a, name: admin}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /shop/admin}]}}
---
kind: Case
name: with a protection
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /shop/admin}]}}
