# If a held edit adds a protection to a Service, the routes to that Service respond with 403.
kind: Ingress
metadata: {namespace: a, name: open}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Service
metadata:
  namespace: a
  name: web
  labels: {state: held}
  annotations:
    haproxy.org/auth-type: basic-auth
spec: {ports: [{port: 80}]}
