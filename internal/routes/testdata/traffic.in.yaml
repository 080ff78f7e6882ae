# Settings for the whole Ingress and for each path.
kind: Ingress
metadata:
  namespace: a
  name: a
  annotations:
    nginx.ingress.kubernetes.io/affinity: 'cookie'
    nginx.ingress.kubernetes.io/enable-cors: 'true'
    nginx.ingress.kubernetes.io/cors-allow-origin: 'https://y.example'
    nginx.ingress.kubernetes.io/proxy-body-size: '1m'
    nginx.ingress.kubernetes.io/upstream-vhost: '$service_name:$service_port'
    nginx.ingress.kubernetes.io/configuration-snippet: 'add_header A $host always;'
spec:
  rules:
  - host: 'x.example'
    http:
      paths:
      - {path: '/shop', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
---
kind: Service
metadata: {namespace: a, name: web}
spec: {ports: [{port: 80}]}
