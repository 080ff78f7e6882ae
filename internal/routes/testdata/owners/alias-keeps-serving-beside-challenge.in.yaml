# A solver for the name of an alias gets its challenge, and the alias keeps all other requests.
kind: Ingress
metadata:
  namespace: shop
  name: site
  annotations:
    nginx.ingress.kubernetes.io/server-alias: 'shop.y.org'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/'}]}}
---
kind: Case
name: a solver
---
kind: Ingress
metadata:
  namespace: shop
  name: solver
spec:
  rules:
  - {host: 'shop.y.org', http: {paths: [{path: '/.well-known/acme-challenge/token', pathType: Exact}]}}
---
kind: Case
name: a challenge that is added in place
---
kind: Ingress
metadata:
  namespace: shop
  name: site
  annotations:
    nginx.ingress.kubernetes.io/server-alias: 'a.y.org'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/'}]}}
  - {host: 'a.y.org', http: {paths: [{path: '/.well-known/acme-challenge/token', pathType: Exact}]}}
---
kind: Case
name: solvers for both names
---
kind: Ingress
metadata:
  namespace: shop
  name: first
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/.well-known/acme-challenge/token', pathType: Exact}]}}
---
kind: Ingress
metadata:
  namespace: shop
  name: second
spec:
  rules:
  - {host: 'shop.y.org', http: {paths: [{path: '/.well-known/acme-challenge/token', pathType: Exact}]}}
---
kind: Case
name: a stranger's solver
---
kind: Ingress
metadata:
  namespace: other
  name: solver
spec:
  rules:
  - {host: 'shop.y.org', http: {paths: [{path: '/.well-known/acme-challenge/token', pathType: Exact}]}}
