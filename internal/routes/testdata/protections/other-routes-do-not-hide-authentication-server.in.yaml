# A stranger's route and a solver in the Gateway's namespace name the host more specifically than shop does. shop's
# auth-url still leads to its own route.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: shop.x.org, allowedRoutes: {namespaces: {from: All}}}
---
kind: HTTPRoute
metadata: {namespace: shop, name: login}
spec:
  parentRefs: [{namespace: edge, name: public}]
  rules:
  - matches: [{path: {value: /oauth2}}]
    backendRefs: [{name: web, port: 80}]
---
kind: HTTPRoute
metadata:
  namespace: shop
  name: site
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'http://shop.x.org/oauth2/auth'
spec:
  parentRefs: [{namespace: edge, name: public}]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: HTTPRoute
metadata: {namespace: stranger, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: HTTPRoute
metadata: {namespace: edge, name: solver}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules:
  - matches: [{path: {type: Exact, value: /.well-known/acme-challenge/token}}]
    backendRefs: [{name: web, port: 80}]
