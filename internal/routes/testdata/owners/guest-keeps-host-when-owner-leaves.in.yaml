# If the owner of a host that a listener shares leaves, its guest gets the host before a stranger's older Ingress does.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Namespace
metadata: {name: shop, labels: {team: web}}
---
kind: Namespace
metadata: {name: blog, labels: {team: web}}
---
kind: Step
name: shop and blog share the host
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - name: http
    protocol: HTTP
    port: 80
    hostname: shop.x.org
    allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {team: web}}}}
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: HTTPRoute
metadata: {namespace: blog, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Step
name: shop leaves
delete: [HTTPRoute shop/site]
---
kind: Ingress
metadata: {namespace: stranger, name: site, creationTimestamp: '2020-01-01T00:00:00Z'}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: shop.x.org}
