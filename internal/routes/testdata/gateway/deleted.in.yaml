# The Gateway is deleted, and shop has returned to an Ingress. The name with "www." is kept for shop's routes, so shop's
# Ingress may redirect it. A stranger gets neither that name, nor a redirect from another kept name.
kind: Options
gatewayAPI: {class: holdfast}
publish: {addresses: [192.0.2.1]}
---
kind: Owners
hosts: {shop.x.org: 'gateway:shop', www.shop.x.org: 'gateway:shop', www.other.x.org: 'gateway:shop'}
---
kind: Ingress
metadata: {namespace: stranger, name: waiting, annotations: {nginx.ingress.kubernetes.io/from-to-www-redirect: 'true'}}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules: [{host: www.shop.x.org}, {host: other.x.org}]
---
kind: Ingress
metadata: {namespace: shop, name: back, annotations: {nginx.ingress.kubernetes.io/from-to-www-redirect: 'true'}}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules: [{host: shop.x.org}]
