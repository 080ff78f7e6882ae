# Only the owner of a shared host gets its ACME challenges, so that a guest cannot obtain a certificate for it.
kind: Options
tenants: {sharedHosts: [x.example]}
---
kind: Case
name: a guest's challenge is refused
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
  rules:
  - {host: x.example, http: {paths: [{path: /.well-known/acme-challenge/t}]}}
---
kind: Case
name: the directory is closed below a guest's prefix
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
  rules:
  - {host: x.example, http: {paths: [{path: /.well-known}]}}
---
kind: Case
name: it stays open below the owner's longer prefix
---
kind: Ingress
metadata: {namespace: a, name: one}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /.well-known}]}}
---
kind: Ingress
metadata: {namespace: b, name: two}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
