# A route releases a host when it is deleted or refused, or no longer names the host. The stranger's Ingress stays refused.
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
name: a stranger's Ingress names it
---
kind: Ingress
metadata: {namespace: stranger, name: site}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: shop.x.org}
---
kind: Case
name: allowedRoutes refuses the route
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: shop.x.org}
---
kind: Case
name: it is refused, and also names a missing Gateway
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: shop.x.org}
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{name: other}, {namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Case
name: its Gateway has another class
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: other
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: shop.x.org, allowedRoutes: {namespaces: {from: All}}}
---
kind: Case
name: it is deleted with its Gateway
delete: [Gateway edge/public, HTTPRoute shop/site]
---
kind: Case
name: its namespace is being deleted
delete: [Gateway edge/public]
---
kind: Namespace
metadata: {name: shop, deletionTimestamp: '2026-01-05T00:00:00Z'}
---
kind: Case
name: it names another host
delete: [Gateway edge/public]
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [other.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Case
name: it is attached, but neither it nor its listener has a hostname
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
  rules: [{backendRefs: [{name: web, port: 80}]}]
