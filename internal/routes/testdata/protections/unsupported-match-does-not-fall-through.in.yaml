# A match that Holdfast cannot evaluate responds with 500. The open route for / does not get the requests that it may have
# been meant for.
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
metadata: {namespace: shop, name: open}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: HTTPRoute
metadata: {namespace: shop, name: admin}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules:
  - matches: [{path: {value: /admin}, headers: [{name: 'x role', value: admin}]}]
    backendRefs: [{name: web, port: 80}]
