# A route whose listener is mistyped keeps its host from strangers, but not from its own Ingress or an assigned owner.
kind: Options
gatewayAPI: {class: holdfast}
publish: {addresses: [192.0.2.1]}
tenants: {hostOwners: {assigned.x.org: stranger}}
---
kind: Owners
hosts: {kept.x.org: 'gateway:shop', back.x.org: 'gateway:shop', assigned.x.org: 'gateway:shop'}
---
kind: Gateway
metadata: {namespace: shop, name: public}
spec:
  gatewayClassName: holdfast
  listeners: [{name: http, protocol: HTTP, port: 80, hostname: '*.x.ogr'}]
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{name: public}]
  hostnames: [kept.x.org, back.x.org, assigned.x.org, never.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Ingress
metadata: {namespace: stranger, name: waiting}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules: [{host: kept.x.org}, {host: back.x.org}, {host: assigned.x.org}, {host: never.x.org}]
---
kind: Ingress
metadata: {namespace: shop, name: back}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules: [{host: back.x.org}]
