# The status of ListenerSets. Those in edge count as the Gateway's own, and all others are tenants' sets.
kind: Options
gatewayAPI: {class: holdfast}
publish: {addresses: [192.0.2.1]}
tenants: {sharedHosts: [shared.org]}
---
kind: Namespace
metadata: {name: shop, labels: {sets: allowed}}
---
kind: Namespace
metadata: {name: blog, labels: {sets: allowed, team: blog}}
---
kind: Namespace
metadata: {name: edge, labels: {sets: allowed}}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  allowedListeners: {namespaces: {from: Selector, selector: {matchLabels: {sets: allowed}}}}
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  - {name: www, protocol: HTTP, port: 80, hostname: www.org}
---
kind: Ingress
metadata: {namespace: shop, name: old}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules: [{host: moving.org}]
---
kind: ListenerSet
metadata: {namespace: shop, name: site}
spec:
  parentRef: {namespace: edge, name: public}
  listeners:
  - {name: without-secret, protocol: HTTPS, port: 443, hostname: shop.org, tls: {certificateRefs: [{name: tls}]}, allowedRoutes: {namespaces: {from: All}}}
  - {name: for-blog, protocol: HTTP, port: 80, hostname: team.org, allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {team: blog}}}}}
  - {name: without-hostname, protocol: HTTPS, port: 443}
  - {name: of-gateway, protocol: HTTPS, port: 443, hostname: www.org}
  - {name: of-newer-own-set, protocol: HTTP, port: 80, hostname: status.org}
  - {name: shared, protocol: HTTP, port: 80, hostname: shared.org}
  - {name: tcp, protocol: TCP, port: 80}
---
kind: ListenerSet
metadata: {namespace: shop, name: own-ingress}
spec:
  parentRef: {namespace: edge, name: public}
  listeners: [{name: http, protocol: HTTP, port: 80, hostname: moving.org}]
---
kind: ListenerSet
metadata: {namespace: blog, name: repeats-hostname}
spec:
  parentRef: {namespace: edge, name: public}
  listeners: [{name: http, protocol: HTTP, port: 80, hostname: shop.org}]
---
kind: ListenerSet
metadata: {namespace: blog, name: without-grant}
spec:
  parentRef: {namespace: edge, name: public}
  listeners: [{name: https, protocol: HTTPS, port: 443, hostname: blog.org, tls: {certificateRefs: [{namespace: edge, name: tls}]}}]
---
kind: ReferenceGrant
metadata: {namespace: edge, name: for-gateways}
spec: {from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: blog}], to: [{group: '', kind: Secret}]}
---
kind: ListenerSet
metadata: {namespace: stranger, name: not-allowed}
spec:
  parentRef: {namespace: edge, name: public}
  listeners: [{name: http, protocol: HTTP, port: 80, hostname: stranger.org}]
---
kind: ListenerSet
metadata: {namespace: blog, name: without-gateway}
spec:
  parentRef: {namespace: edge, name: missing}
  listeners: [{name: http, protocol: HTTP, port: 80, hostname: missing.org}]
---
kind: ListenerSet
metadata: {namespace: edge, name: own}
spec:
  parentRef: {name: public}
  listeners: [{name: http, protocol: HTTP, port: 80, hostname: status.org}]
---
kind: ListenerSet
metadata: {namespace: blog, name: held, labels: {state: held}}
spec:
  parentRef: {namespace: edge, name: public}
  listeners: [{name: http, protocol: HTTP, port: 80, hostname: reserved.org}]
---
kind: ListenerSet
metadata: {namespace: shop, name: after-held}
spec:
  parentRef: {namespace: edge, name: public}
  listeners: [{name: http, protocol: HTTP, port: 80, hostname: reserved.org}]
---
kind: HTTPRoute
metadata: {namespace: blog, name: guest}
spec:
  parentRefs:
  - {kind: ListenerSet, namespace: shop, name: site, sectionName: for-blog}
  - {kind: ListenerSet, namespace: shop, name: site, sectionName: without-secret}
  - {kind: ListenerSet, name: repeats-hostname}
  rules: [{filters: [{type: RequestRedirect, requestRedirect: {hostname: blog.org}}]}]
---
kind: HTTPRoute
metadata: {namespace: stranger, name: site}
spec:
  parentRefs: [{kind: ListenerSet, name: not-allowed}]
  rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]
