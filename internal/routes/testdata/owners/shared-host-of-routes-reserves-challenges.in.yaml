# tenants.sharedHosts shares a host of routes with all namespaces, also if it is assigned. Only the owner and the
# Gateway's namespace get its ACME challenges.
kind: Options
gatewayAPI: {class: holdfast}
tenants: {sharedHosts: [shop.x.org], hostOwners: {shop.x.org: shop}}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: '*.x.org', allowedRoutes: {namespaces: {from: All}}}
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules:
  - matches: [{path: {value: /shop}}]
    backendRefs: [{name: web, port: 80}]
---
kind: Case
name: the directory is closed below a guest's prefix
---
kind: HTTPRoute
metadata: {namespace: blog, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Case
name: a guest's challenge is refused
---
kind: HTTPRoute
metadata: {namespace: blog, name: solver}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules:
  - matches: [{path: {type: Exact, value: /.well-known/acme-challenge/token}}]
    backendRefs: [{name: web, port: 80}]
---
kind: Case
name: the Gateway's namespace answers a challenge
---
kind: HTTPRoute
metadata: {namespace: edge, name: solver}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules:
  - matches: [{path: {type: Exact, value: /.well-known/acme-challenge/token}}]
    backendRefs: [{name: web, port: 80}]
