# The Gateway is deleted, and shop has returned to an Ingress for one host. Its route keeps the other, so a stranger
# gets neither that host nor a redirect from it.
kind: Options
gatewayAPI: {class: holdfast}
publish: {addresses: [192.0.2.1]}
---
kind: Owners
hosts: {shop.x.org: 'gateway:shop', www.other.x.org: 'gateway:shop'}
---
kind: Ingress
metadata: {namespace: stranger, name: waiting, annotations: {nginx.ingress.kubernetes.io/from-to-www-redirect: 'true'}}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules: [{host: other.x.org}]
---
kind: Ingress
metadata: {namespace: shop, name: back, annotations: {nginx.ingress.kubernetes.io/from-to-www-redirect: 'true'}}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules: [{host: shop.x.org}]
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org, www.other.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
