# The wildcard of an Ingress matches exactly one label, so it competes neither for its domain nor for deeper names. Nobody
# reports a problem.
kind: Ingress
metadata: {namespace: a, name: one}
spec:
  rules:
  - {host: '*.x.example', http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: b, name: two}
spec:
  rules:
  - {host: c.b.x.example, http: {paths: [{path: /}]}}
  - {host: x.example, http: {paths: [{path: /}]}}
