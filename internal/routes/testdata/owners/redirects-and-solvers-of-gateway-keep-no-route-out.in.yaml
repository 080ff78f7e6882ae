# If the Gateway's namespace only redirects a host, that keeps Ingresses out, but the route of any namespace can claim the
# host. Here, shop gets and keeps it. A solver keeps nobody out.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: '*.x.org', allowedRoutes: {namespaces: {from: All}}}
---
kind: Case
name: a redirect
---
kind: HTTPRoute
metadata: {namespace: edge, name: redirect}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]
---
kind: Step
name: shop's route and an older Ingress name the host
---
kind: Ingress
metadata: {namespace: stranger, name: site, creationTimestamp: '2020-01-01T00:00:00Z'}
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
name: an older route replaces that Ingress
delete: [Ingress stranger/site]
---
kind: HTTPRoute
metadata: {namespace: older, name: site, creationTimestamp: '2020-01-01T00:00:00Z'}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Case
name: a solver
---
kind: HTTPRoute
metadata: {namespace: edge, name: solver}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules:
  - matches: [{path: {type: Exact, value: /.well-known/acme-challenge/token}}]
    backendRefs: [{name: web, port: 80}]
---
kind: Step
name: shop's route names the host
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Step
name: an older route names it too
---
kind: HTTPRoute
metadata: {namespace: older, name: site, creationTimestamp: '2020-01-01T00:00:00Z'}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
