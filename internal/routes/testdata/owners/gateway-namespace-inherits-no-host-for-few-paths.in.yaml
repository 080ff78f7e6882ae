# The Gateway's namespace serves one path on a tenant's host. If the tenant deletes its route, it stays the owner.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Step
name: shop owns both hosts
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners: [{name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}]
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [a.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Ingress
metadata: {namespace: shop, name: site}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules: [{host: b.x.org}]
---
kind: HTTPRoute
metadata: {namespace: edge, name: security}
spec:
  parentRefs: [{name: public}]
  hostnames: [a.x.org, b.x.org]
  rules: [{matches: [{path: {type: Exact, value: /security.txt}}], backendRefs: [{name: web, port: 80}]}]
---
kind: Step
name: shop deletes its objects
delete: [HTTPRoute shop/site, Ingress shop/site]
---
kind: Case
name: shop recreates them
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [a.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Ingress
metadata: {namespace: shop, name: site}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules: [{host: b.x.org}]
---
kind: Case
name: the Gateway is missing too
delete: [Gateway edge/public]
---
kind: Case
name: the Gateway's namespace takes a host over with a route for /
---
kind: HTTPRoute
metadata: {namespace: edge, name: site}
spec:
  parentRefs: [{name: public}]
  hostnames: [a.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Case
name: no route names the hosts
delete: [HTTPRoute edge/security]
