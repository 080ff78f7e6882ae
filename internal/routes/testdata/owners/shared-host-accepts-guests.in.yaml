# Other namespaces can add paths to a host in tenants.sharedHosts. They cannot take a path that an older Ingress has.
kind: Case
name: an exact host
---
kind: Options
tenants: {sharedHosts: [x.example]}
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
  - {host: x.example, http: {paths: [{path: /b}, {path: /}]}}
---
kind: Case
name: a wildcard shares the matching hosts
---
kind: Options
tenants: {sharedHosts: ['*.x.example']}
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
