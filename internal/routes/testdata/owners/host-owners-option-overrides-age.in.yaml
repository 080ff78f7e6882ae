# tenants.hostOwners gives a host to a namespace, although another one has an older Ingress or already serves it.
kind: Case
name: an older Ingress
---
kind: Options
tenants: {hostOwners: {X.example: b}}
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
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a serves the host
---
kind: Ingress
metadata: {namespace: a, name: one}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Step
name: a wildcard assigns it to b
---
kind: Options
tenants: {hostOwners: {'*.example': b}}
---
kind: Ingress
metadata: {namespace: b, name: two, creationTimestamp: '2020-01-01T00:00:00Z'}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
