# A guest's older Ingress cannot keep the assigned owner's routes off a shared host. They get it as soon as their Gateway
# exists.
kind: Options
gatewayAPI: {class: holdfast}
tenants: {sharedHosts: [shop.x.org], hostOwners: {shop.x.org: shop}}
---
kind: Step
name: the Gateway is missing
---
kind: Ingress
metadata: {namespace: stranger, name: site}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: shop.x.org}
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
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
