# A directive that tests the method, the scheme or the host is a route before that of its path. limit_except comes first.
kind: Service
metadata: {namespace: shop, name: web}
spec: {ports: [{port: 80}]}
---
kind: Ingress
metadata:
  namespace: shop
  name: data
  annotations:
    nginx.ingress.kubernetes.io/configuration-snippet: |
      if ($host != x.example) { return 301 https://x.example$request_uri; }
      limit_except GET { deny all; }
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /data, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}
---
kind: Ingress
metadata: {namespace: shop, name: site}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}
