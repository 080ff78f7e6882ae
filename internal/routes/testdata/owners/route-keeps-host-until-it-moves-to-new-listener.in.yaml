# A route keeps its host when a more specific listener appears, to which it is not attached yet. The stranger's older
# Ingress does not get it.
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
name: shop adds its own Gateway
---
kind: Gateway
metadata: {namespace: shop, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: shop.x.org}
---
kind: Ingress
metadata: {namespace: stranger, name: site, creationTimestamp: '2020-01-01T00:00:00Z'}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: shop.x.org}
