# A HostTaken message names both ways to share a host, but neither the owner nor its other hosts. No problem may contain
# "secret" or "hidden".
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}
---
kind: HTTPRoute
metadata: {namespace: secret, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [hidden.x.org, wanted.y.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: HTTPRoute
metadata: {namespace: edge, name: redirect}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [hidden.z.org]
  rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['*.x.org', wanted.y.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Ingress
metadata: {namespace: shop, name: site}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: '*.z.org'}
---
kind: Ingress
metadata: {namespace: blog, name: site}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: wanted.y.org}
