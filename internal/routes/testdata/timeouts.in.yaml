# The longer timeout applies to both directions.
kind: Ingress
metadata:
  namespace: a
  name: a
  annotations:
    nginx.ingress.kubernetes.io/proxy-read-timeout: '5'
    nginx.ingress.kubernetes.io/proxy-send-timeout: '2m'
spec:
  rules:
  - host: 'x.example'
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
---
kind: Service
metadata: {namespace: a, name: web}
spec: {ports: [{port: 80}]}
