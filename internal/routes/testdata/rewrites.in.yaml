# A protected path precedes the expression that encloses it, and cannot be reached through a rewrite.
kind: Ingress
metadata:
  namespace: a
  name: open
  annotations:
    nginx.ingress.kubernetes.io/rewrite-target: '/$2'
spec:
  rules:
  - host: 'x.example'
    http:
      paths:
      - {path: '/app(/|$)(.*)', pathType: ImplementationSpecific, backend: {service: {name: web, port: {number: 80}}}}
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - host: 'x.example'
    http:
      paths:
      - {path: '/app/admin', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
---
kind: Service
metadata: {namespace: a, name: web}
spec: {ports: [{port: 80}]}
