# A wildcard in tenants.hostOwners reserves the names of any depth below it, unless a more specific entry assigns them.
kind: Options
tenants: {hostOwners: {'*.x.example': a, c.x.example: b}}
---
kind: Case
name: b gets only its own entry
---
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
  - {host: b.x.example, http: {paths: [{path: /}]}}
  - {host: c.x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: b is older, and a has no wildcard
---
kind: Ingress
metadata: {namespace: b, name: one}
spec:
  rules:
  - {host: b.x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: two}
spec:
  rules:
  - {host: a.x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a deeper name
---
kind: Ingress
metadata: {namespace: b, name: one}
spec:
  rules:
  - {host: deep.b.x.example, http: {paths: [{path: /}]}}
