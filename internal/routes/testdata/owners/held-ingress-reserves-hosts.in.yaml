# A held Ingress has no routes, but keeps its hosts. Neither a newer Ingress nor the wildcard of another namespace gets
# their requests.
kind: Ingress
metadata: {namespace: a, name: one, labels: {state: held}}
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
metadata: {namespace: b, name: three}
spec:
  rules:
  - {host: '*.example', http: {paths: [{path: /}]}}
