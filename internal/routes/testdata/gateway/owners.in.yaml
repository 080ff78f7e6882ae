# A host keeps its kind. When it changes its kind, its namespace comes before a stranger's older objects.
kind: Options
gatewayAPI: {class: holdfast}
publish: {addresses: [192.0.2.1]}
tenants: {sharedHosts: [route.org], hostOwners: {assigned.org: shop}}
---
kind: Owners
hosts: {ingress.org: shop, route.org: 'gateway:shop', moved.org: shop, back.org: 'gateway:shop', left.org: 'gateway:shop', assigned.org: 'gateway:shop'}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}
  - {name: alone, protocol: HTTP, port: 80, hostname: 'alone.org', allowedRoutes: {namespaces: {from: All}}}
---
kind: Ingress
metadata: {namespace: stranger, name: old}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules: [{host: moved.org}, {host: back.org}, {host: route.org}, {host: left.org}, {host: new.org}]
---
kind: Ingress
metadata: {namespace: shop, name: site}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules: [{host: ingress.org}, {host: route.org}, {host: back.org}, {host: left.org}, {host: assigned.org}]
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [ingress.org, route.org, moved.org, new.org, assigned.org]
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: HTTPRoute
metadata: {namespace: blog, name: guest}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [left.org]
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: HTTPRoute
metadata: {namespace: edge, name: redirect}
spec:
  parentRefs: [{namespace: edge, name: public}]
  rules:
  - {filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}
---
kind: Ingress
metadata: {namespace: shop, name: newest}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules: [{host: alone.org}]
---
# This must not close the Ingress's routes.
kind: HTTPRoute
metadata: {namespace: shop, name: waiting, labels: {state: waiting}, annotations: {nginx.ingress.kubernetes.io/auth-type: basic}}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [ingress.org]
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: web}
spec:
  ports: [{port: 80}]
---
kind: Service
metadata: {namespace: blog, name: web}
spec:
  ports: [{port: 80}]
