# A namespace releases a host when none of its Ingresses in this fleet has a rule for exactly that host. staging then gets
# it.
kind: Step
name: prod serves the host
---
kind: Ingress
metadata: {namespace: prod, name: web}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: only a wildcard and a TLS name are left
---
kind: Ingress
metadata: {namespace: staging, name: web, creationTimestamp: '2020-01-01T00:00:00Z'}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: prod, name: web}
spec:
  tls: [{secretName: s, hosts: [x.example]}]
  rules:
  - {host: '*.example', http: {paths: [{path: /}]}}
---
kind: Case
name: the Ingress moves to another class
---
kind: Ingress
metadata: {namespace: staging, name: web, creationTimestamp: '2020-01-01T00:00:00Z'}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: prod, name: web}
spec:
  ingressClassName: other
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
