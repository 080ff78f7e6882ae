# A route keeps its hosts while its Gateway or listener is missing or Conflicted. Their requests get 404, and the
# stranger's older Ingress gets none.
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
  - {name: http, protocol: HTTP, port: 80, hostname: shop.x.org, allowedRoutes: {namespaces: {from: All}}}
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Step
name: an older Ingress names it
---
kind: Ingress
metadata: {namespace: stranger, name: site, creationTimestamp: '2020-01-01T00:00:00Z'}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: shop.x.org}
---
kind: Case
name: the Gateway is deleted
delete: [Gateway edge/public]
---
kind: Step
name: the Gateway returns
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: shop.x.org, allowedRoutes: {namespaces: {from: All}}}
---
kind: Case
name: the listener's hostname is mistyped
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: shop.x.ogr, allowedRoutes: {namespaces: {from: All}}}
---
kind: Case
name: an older listener conflicts with it
---
kind: Gateway
metadata: {namespace: blog, name: public, creationTimestamp: '2020-01-01T00:00:00Z'}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: shop.x.org, allowedRoutes: {namespaces: {from: All}}}
