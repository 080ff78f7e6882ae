# The paths and the default backend of an Ingress whose protection is invalid respond with 403. The open route for / does
# not get their requests.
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
    nginx.ingress.kubernetes.io/auth-url: x
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: x.example, http: {paths: [{path: /admin}, {path: /key, pathType: Exact}]}}
