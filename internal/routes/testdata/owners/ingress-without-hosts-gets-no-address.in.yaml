# An Ingress gets no address if it is held, or if it may use none of its hosts. One usable host is enough.
kind: Ingress
metadata: {namespace: a, name: owner}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: b, name: taken}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: b, name: partly}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
  - {host: y.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: c, name: held, labels: {state: held}}
spec:
  rules:
  - {host: c.example, http: {paths: [{path: /}]}}
