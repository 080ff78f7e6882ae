# A default backend gets the unmatched requests for the hosts of its Ingress, and for no other host.
kind: Case
name: another namespace's host
---
kind: Ingress
metadata: {namespace: a, name: one}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: a.example, http: {paths: [{path: /app}]}}
---
kind: Ingress
metadata: {namespace: b, name: two}
spec:
  rules:
  - {host: b.example, http: {paths: [{path: /api}]}}
---
kind: Case
name: a rule without paths
---
kind: Ingress
metadata: {namespace: a, name: one}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: a.example}
