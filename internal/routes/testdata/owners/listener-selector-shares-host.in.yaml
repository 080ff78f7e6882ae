# A listener with exactly the host's name shares it among the namespaces that its selector admits. In the other cases,
# blog reports HostTaken.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Namespace
metadata: {name: shop, labels: {team: web}}
---
kind: Namespace
metadata: {name: blog, labels: {team: web}}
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
  rules:
  - matches: [{path: {value: /blog}}]
    backendRefs: [{name: web, port: 80}]
---
kind: Case
name: a selector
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
kind: Case
name: the listener admits all namespaces
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: shop.x.org, allowedRoutes: {namespaces: {from: All}}}
---
kind: Case
name: the listener has a wildcard
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - name: http
    protocol: HTTP
    port: 80
    hostname: '*.x.org'
    allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {team: web}}}}
---
kind: Case
name: hostOwners assigns the host
---
kind: Options
gatewayAPI: {class: holdfast}
tenants: {hostOwners: {shop.x.org: shop}}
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
