# A tenant's ListenerSet claims hosts for its namespace, also through the routes of a guest. No outage of the Gateway releases them.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Namespace
metadata: {name: blog, labels: {team: blog}}
---
kind: Step
name: blog is a guest of shop
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  allowedListeners: {namespaces: {from: All}}
  listeners: [{name: http, protocol: HTTP, port: 80}]
---
kind: ListenerSet
metadata: {namespace: shop, name: site}
spec:
  parentRef: {namespace: edge, name: public}
  listeners:
  - {name: apps, protocol: HTTP, port: 80, hostname: '*.x.org', allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {team: blog}}}}}
---
kind: HTTPRoute
metadata: {namespace: blog, name: site}
spec:
  parentRefs: [{kind: ListenerSet, namespace: shop, name: site}]
  hostnames: [a.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Step
name: an older Ingress waits for the host
---
kind: Ingress
metadata: {namespace: stranger, name: site, creationTimestamp: '2020-01-01T00:00:00Z'}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules: [{host: a.x.org}]
---
kind: Case
name: the set is missing
delete: [ListenerSet shop/site]
---
kind: Case
name: the Gateway is missing
delete: [Gateway edge/public]
---
kind: Case
name: the Gateway refuses the set
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners: [{name: http, protocol: HTTP, port: 80}]
