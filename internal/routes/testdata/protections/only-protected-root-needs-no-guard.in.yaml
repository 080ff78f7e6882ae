# The prefix / needs no guard if its Ingress is the only protected one for its Service and host, unless an authentication
# server may decide by the path.
kind: Case
name: a source list
---
kind: Ingress
metadata:
  namespace: a
  name: site
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: an authentication server
---
kind: Ingress
metadata:
  namespace: a
  name: site
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'http://web/'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a second protected Ingress
---
kind: Ingress
metadata:
  namespace: a
  name: site
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/limit-rps: '1'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /admin}]}}
