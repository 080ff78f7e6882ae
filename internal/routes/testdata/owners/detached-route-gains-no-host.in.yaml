# A route whose Gateway is missing gains no host, whether or not a newer Ingress names it. It reports NotAttached.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [a.x.org, b.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Ingress
metadata: {namespace: blog, name: site}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: a.x.org}
