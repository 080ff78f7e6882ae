# An alias refuses what its host refuses, whichever Ingress is the cause.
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
name: a protected path
---
kind: Ingress
metadata:
  namespace: shop
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/admin'}]}}
---
kind: Case
name: a held protected path
---
kind: Ingress
metadata:
  namespace: shop
  name: admin
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/admin'}]}}
---
kind: Case
name: a server-snippet
---
kind: Ingress
metadata:
  namespace: shop
  name: api
  annotations:
    nginx.ingress.kubernetes.io/server-snippet: 'location /secret { deny all; }'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/api'}]}}
---
kind: Case
name: an unsupported server-snippet
---
kind: Ingress
metadata:
  namespace: shop
  name: api
  annotations:
    nginx.ingress.kubernetes.io/server-snippet: 'access_by_lua x;'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/api'}]}}
---
kind: Case
name: client certificates that cannot be verified
---
kind: Ingress
metadata:
  namespace: shop
  name: api
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: 'shop/absent'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/api'}]}}
---
kind: Case
name: a path that a wildcard above the host protects
---
kind: Ingress
metadata:
  namespace: shop
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: '*.x.org', http: {paths: [{path: '/admin'}]}}
