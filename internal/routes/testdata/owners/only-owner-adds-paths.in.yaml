# The owner can spread a host over several Ingresses. Another namespace cannot add a path, not even for ACME challenges.
kind: Case
name: the owner
---
kind: Ingress
metadata: {namespace: a, name: one}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: two}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Case
name: another namespace
---
kind: Ingress
metadata: {namespace: a, name: one}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /shop}]}}
---
kind: Ingress
metadata: {namespace: b, name: two}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /.well-known/acme-challenge/}]}}
