# Another namespace's wildcard or hostless route gets none of an owned host's requests. Those of the owner and of the
# Gateway's namespace do.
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
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules:
  - matches: [{path: {value: /shop}}]
    backendRefs: [{name: web, port: 80}]
---
kind: HTTPRoute
metadata: {namespace: shop, name: wildcard}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['*.x.org']
  rules:
  - matches: [{path: {value: /own}}]
    backendRefs: [{name: web, port: 80}]
---
kind: HTTPRoute
metadata: {namespace: blog, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  rules:
  - matches: [{path: {value: /blog}}]
    backendRefs: [{name: web, port: 80}]
---
kind: HTTPRoute
metadata: {namespace: edge, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  rules:
  - matches: [{path: {value: /edge}}]
    backendRefs: [{name: web, port: 80}]
