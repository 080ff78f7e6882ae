# An application may read /x/..;/admin as /admin. Every route to a Service that a protected Ingress uses therefore gets a
# guard, on any host.
kind: Service
metadata: {namespace: a, name: blog}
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
  - {host: x.example, http: {paths: [{path: /admin}]}}
---
kind: Ingress
metadata: {namespace: a, name: open}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: other-host}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: other-service}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /blog, backend: {service: {name: blog, port: {number: 80}}}}]}}
