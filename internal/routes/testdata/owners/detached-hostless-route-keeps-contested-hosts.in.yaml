# Without hostnames and a Gateway, a route keeps only those hosts of its namespace that another namespace names. Otherwise
# a tenant could fill the checkpoint by creating and deleting routes.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Step
name: shop serves two hosts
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
  hostnames: [a.x.org, b.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Step
name: a stranger names one of them
delete: [Gateway edge/public]
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Ingress
metadata: {namespace: stranger, name: site}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: a.x.org}
