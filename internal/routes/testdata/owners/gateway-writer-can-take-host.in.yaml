# Whoever writes a selected Gateway can take the requests for any route's host, by adding a more specific listener for it.
# The route in shop then gets none.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Step
name: shop serves the host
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
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Step
name: blog adds a listener and a route
---
kind: Gateway
metadata: {namespace: blog, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: shop.x.org}
---
kind: HTTPRoute
metadata: {namespace: blog, name: site}
spec:
  parentRefs: [{name: public}]
  hostnames: [shop.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
