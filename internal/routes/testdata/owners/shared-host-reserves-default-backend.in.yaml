# Only the owner sets the default backend of a shared host. A guest keeps its path, and reports PathTaken for its default
# backend.
kind: Options
tenants: {sharedHosts: ['*.example']}
---
kind: Ingress
metadata: {namespace: a, name: one}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: b, name: two}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: x.example, http: {paths: [{path: /b}]}}
