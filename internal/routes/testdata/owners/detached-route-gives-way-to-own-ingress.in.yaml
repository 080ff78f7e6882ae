# While its Gateway is missing, a route leaves its host to an Ingress of its own namespace, and not to a stranger's older
# one.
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
name: shop returns to an Ingress
delete: [Gateway edge/public]
---
kind: Ingress
metadata: {namespace: blog, name: site, creationTimestamp: '2020-01-01T00:00:00Z'}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: shop.x.org}
---
kind: Ingress
metadata: {namespace: shop, name: site}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: shop.x.org}
