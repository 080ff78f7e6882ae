# An open route with a more specific hostname would get the requests for the protected /admin. If both lead to the same
# Service, /admin is closed on that host.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}
---
kind: HTTPRoute
metadata:
  namespace: shop
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  parentRefs: [{namespace: edge, name: public}]
  rules:
  - matches: [{path: {value: /admin}}]
    backendRefs: [{name: web, port: 80}]
---
kind: Case
name: the same Service
---
kind: HTTPRoute
metadata: {namespace: shop, name: open}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Case
name: another Service
---
kind: Service
metadata: {namespace: shop, name: blog}
spec: {ports: [{port: 80}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: open}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules: [{backendRefs: [{name: blog, port: 80}]}]
---
kind: Case
name: the same path
---
kind: HTTPRoute
metadata: {namespace: shop, name: open}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules:
  - matches: [{path: {value: /admin}}]
    backendRefs: [{name: web, port: 80}]
