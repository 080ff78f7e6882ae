# Revisions that are not served close their protected paths, also on the host of a newer Ingress.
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
      - {path: '/admin', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - host: 'x.example'
    http:
      paths:
      - {path: '/admin', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
  - host: 'y.example'
    http:
      paths:
      - {path: '/admin', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
---
kind: Ingress
metadata:
  namespace: a
  name: open
spec:
  rules:
  - host: 'y.example'
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
---
kind: Ingress
metadata:
  namespace: a
  name: new
  labels: {state: waiting}
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - host: 'y.example'
    http:
      paths:
      - {path: '/new', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
  - host: 'z.example'
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
---
kind: Service
metadata: {namespace: a, name: web}
spec: {ports: [{port: 80}]}
