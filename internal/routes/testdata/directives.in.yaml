# Directives write the same rows as their annotations. Those that only tune nginx are reported.
kind: Ingress
metadata:
  namespace: a
  name: a
  annotations:
    nginx.ingress.kubernetes.io/server-snippet: 'expires max; proxy_read_timeout 5s;'
    nginx.ingress.kubernetes.io/configuration-snippet: 'client_max_body_size 8m; grpc_read_timeout 1m30s; proxy_http_version 1.0; gzip on;'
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
