# An older Ingress keeps a duplicate path if it has another Service. Its canary or default-backend must not then lead to the
# Service that only the newer Ingress protects.
kind: Service
metadata: {namespace: a, name: other}
spec: {ports: [{port: 80}]}
---
kind: Ingress
metadata: {namespace: a, name: older}
spec: {rules: [{host: x.example, http: {paths: [{path: /api, backend: {service: {name: other, port: {number: 80}}}}]}}]}
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  annotations: {nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8}
spec: {rules: [{host: x.example, http: {paths: [{path: /api}]}}]}
---
kind: Case
name: a default-backend behind a mistyped Service, which stays for the other path
---
kind: Ingress
metadata:
  namespace: a
  name: older
  annotations: {nginx.ingress.kubernetes.io/default-backend: web}
spec:
  rules:
  - host: x.example
    http:
      paths:
      - {path: /api, backend: {service: {name: wbe, port: {number: 80}}}}
      - {path: /shop, backend: {service: {name: other, port: {number: 80}}}}
---
kind: Case
name: a canary
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations: {nginx.ingress.kubernetes.io/canary: 'true', nginx.ingress.kubernetes.io/canary-weight: '10'}
spec: {rules: [{host: x.example, http: {paths: [{path: /api}]}}]}
---
kind: Case
name: the newer one is held, and the older one has a rewrite in a snippet
delete: [Ingress a/newer]
---
kind: Ingress
metadata:
  namespace: a
  name: older
  annotations:
    nginx.ingress.kubernetes.io/default-backend: web
    nginx.ingress.kubernetes.io/configuration-snippet: 'rewrite ^/api/old/(.*) /api/new/$1 break;'
spec: {rules: [{host: x.example, http: {paths: [{path: /api, backend: {service: {name: other, port: {number: 80}}}}]}}]}
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  labels: {state: held}
  annotations: {nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8}
spec: {rules: [{host: x.example, http: {paths: [{path: /api}]}}]}
---
kind: Case
name: not if both check clients
---
kind: Ingress
metadata:
  namespace: a
  name: older
  annotations: {nginx.ingress.kubernetes.io/default-backend: web, nginx.ingress.kubernetes.io/allowlist-source-range: 10.1.0.0/16}
spec: {rules: [{host: x.example, http: {paths: [{path: /api, backend: {service: {name: other, port: {number: 80}}}}]}}]}
