# Hosts are compared in lower case, without a final dot, and in Punycode, so another spelling does not get around the
# owner. Invalid hosts are skipped.
kind: Case
name: other spellings
---
kind: Ingress
metadata: {namespace: a, name: one}
spec:
  rules:
  - {host: X.example., http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: b, name: two}
spec:
  rules:
  - {host: x.EXAMPLE, http: {paths: [{path: /b}]}}
---
kind: Case
name: an internationalized host
---
kind: Ingress
metadata: {namespace: a, name: one}
spec:
  rules:
  - {host: Bücher.example, http: {paths: [{path: /}]}}
---
kind: Case
name: invalid hosts
---
kind: Ingress
metadata: {namespace: a, name: one}
spec:
  rules:
  - {host: 'x.example:80', http: {paths: [{path: /}]}}
  - {host: '*.*.example', http: {paths: [{path: /}]}}
  - {host: a_b, http: {paths: [{path: /}]}}
  - {host: '.', http: {paths: [{path: /}]}}
  - {host: ok.example, http: {paths: [{path: /}]}}
