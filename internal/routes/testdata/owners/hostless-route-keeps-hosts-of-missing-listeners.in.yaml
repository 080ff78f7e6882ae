# While its Gateway is missing, a route without hostnames keeps the hosts that it took from the listeners, and stays refused
# for the others.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Step
name: shop and prod serve a host each, and staging is refused
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: a, protocol: HTTP, port: 80, hostname: a.x.org, allowedRoutes: {namespaces: {from: All}}}
  - {name: b, protocol: HTTP, port: 80, hostname: b.x.org, allowedRoutes: {namespaces: {from: All}}}
---
kind: HTTPRoute
metadata: {namespace: shop, name: a}
spec:
  parentRefs: [{namespace: edge, name: public, sectionName: a}]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: HTTPRoute
metadata: {namespace: prod, name: b}
spec:
  parentRefs: [{namespace: edge, name: public, sectionName: b}]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: HTTPRoute
metadata: {namespace: staging, name: b}
spec:
  parentRefs: [{namespace: edge, name: public, sectionName: b}]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Step
name: the Gateway and prod are uninstalled
delete: [Gateway edge/public, HTTPRoute prod/b]
---
kind: Step
name: a stranger names the host of shop
---
kind: Ingress
metadata: {namespace: stranger, name: site}
spec:
  rules:
  - {host: a.x.org, http: {paths: [{path: /}]}}
---
kind: Step
name: the Gateway returns
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: a, protocol: HTTP, port: 80, hostname: a.x.org, allowedRoutes: {namespaces: {from: All}}}
  - {name: b, protocol: HTTP, port: 80, hostname: b.x.org, allowedRoutes: {namespaces: {from: All}}}
---
kind: Step
name: shop releases its host
delete: [Gateway edge/public, HTTPRoute shop/a]
