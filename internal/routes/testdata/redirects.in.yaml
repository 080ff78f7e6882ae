# A redirect needs no Service, and an alias yields to any rule.
kind: Ingress
metadata:
  namespace: a
  name: a
  annotations:
    nginx.ingress.kubernetes.io/permanent-redirect: 'https://z.example$request_uri'
    nginx.ingress.kubernetes.io/from-to-www-redirect: 'true'
spec:
  rules:
  - host: 'x.example'
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
  - host: 'y.example'
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
---
kind: Ingress
metadata:
  namespace: b
  name: b
spec:
  rules:
  - host: 'www.x.example'
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
---
kind: Service
metadata: {namespace: b, name: web}
spec: {ports: [{port: 80}]}
