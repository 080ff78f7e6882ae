# A new host goes to the namespace with the oldest Ingress for it. The Ingresses of other namespaces report HostTaken.
kind: Case
name: a is older than b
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
name: the namespace's name breaks a tie
---
kind: Ingress
metadata: {namespace: b, name: one, creationTimestamp: '2020-01-01T00:00:00Z'}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: two, creationTimestamp: '2020-01-01T00:00:00Z'}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: three namespaces name the host
---
kind: Ingress
metadata: {namespace: c, name: one}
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
kind: Ingress
metadata: {namespace: a, name: three}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Step
name: the refused Ingresses stay refused when the owner leaves
delete: [Ingress c/one]
