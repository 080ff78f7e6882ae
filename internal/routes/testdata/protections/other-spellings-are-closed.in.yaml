# Other spellings of a protected path respond with 403, so that the open route for / does not get them.
kind: Ingress
metadata: {namespace: a, name: open}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: ImplementationSpecific also matches /admin.php
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - host: x.example
    http:
      paths:
      - {path: /admin, pathType: ImplementationSpecific}
      - {path: /dir/, pathType: ImplementationSpecific}
---
kind: Case
name: reserved characters
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: '/@me/a%3Ab'}]}}
