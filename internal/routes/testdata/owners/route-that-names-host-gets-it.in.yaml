# A Gateway has one listener for each host, with "from: All". A route that names neither a host nor its listener serves it, but does not own it.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Step
name: an error page without hostnames
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: a, protocol: HTTP, port: 80, hostname: a.x.org, allowedRoutes: {namespaces: {from: All}}}
  - {name: b, protocol: HTTP, port: 80, hostname: b.x.org, allowedRoutes: {namespaces: {from: All}}}
---
kind: HTTPRoute
metadata: {namespace: platform, name: errors}
spec:
  parentRefs: [{namespace: edge, name: public}]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Step
name: shop names a host, and an older Ingress gets none
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [a.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Ingress
metadata: {namespace: stranger, name: site, creationTimestamp: '2020-01-01T00:00:00Z'}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules: [{host: a.x.org}, {host: b.x.org}]
---
kind: Case
name: shop deletes its route
delete: [HTTPRoute shop/site]
---
kind: Case
name: the Gateway is missing
delete: [Gateway edge/public]
---
kind: Case
name: blog names the other listener
---
kind: HTTPRoute
metadata: {namespace: blog, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}, {namespace: edge, name: public, sectionName: b}]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Case
name: shop replaces its hostname with a wildcard, and keeps only what it owns
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['*.x.org']
  rules: [{matches: [{path: {value: /cart}}], backendRefs: [{name: web, port: 80}]}]
