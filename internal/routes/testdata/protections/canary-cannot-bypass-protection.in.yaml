# If an open route has a canary that leads to a protected Service, it gets a guard. If it also rewrites paths, a guard is
# not enough, and the canary is ignored.
kind: Service
metadata: {namespace: a, name: admin}
spec: {ports: [{port: 80}]}
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /admin, backend: {service: {name: admin, port: {number: 80}}}}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-weight: '10'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /, backend: {service: {name: admin, port: {number: 80}}}}]}}
---
kind: Case
name: without a rewrite
---
kind: Ingress
metadata: {namespace: a, name: open}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: with a rewrite
---
kind: Ingress
metadata:
  namespace: a
  name: open
  annotations:
    nginx.ingress.kubernetes.io/rewrite-target: /app
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
