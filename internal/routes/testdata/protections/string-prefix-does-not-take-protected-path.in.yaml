# An ImplementationSpecific /app is widened to match /apple too, unless that could take requests from a protected route.
kind: Service
metadata: {namespace: a, name: other}
spec: {ports: [{port: 80}]}
---
kind: Ingress
metadata: {namespace: a, name: open}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /app, pathType: ImplementationSpecific}]}}
---
kind: Case
name: without a protection
---
kind: Ingress
metadata: {namespace: a, name: admin}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /app-admin, backend: {service: {name: other, port: {number: 80}}}}]}}
---
kind: Case
name: with a protection
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /app-admin, backend: {service: {name: other, port: {number: 80}}}}]}}
