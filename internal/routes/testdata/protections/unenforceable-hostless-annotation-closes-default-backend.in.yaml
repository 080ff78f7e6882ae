# If the server-snippet of a hostless rule cannot be enforced, the default backend of its namespace is closed too.
kind: Options
tenants: {hostlessNamespaces: [a, b]}
---
kind: Ingress
metadata:
  namespace: a
  name: snippet
  annotations: {nginx.ingress.kubernetes.io/server-snippet: 'internal;'}
spec: {rules: [{http: {paths: [{path: /api}]}}]}
---
kind: Case
name: its own namespace
---
kind: Ingress
metadata: {namespace: a, name: rest}
spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}
---
kind: Case
name: not that of another namespace
---
kind: Ingress
metadata: {namespace: b, name: rest}
spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}
