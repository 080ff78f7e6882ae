# An alias owns nothing. Any later rule gets its name, and the alias then stays refused like a rule.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Ingress
metadata:
  namespace: shop
  name: site
  annotations:
    nginx.ingress.kubernetes.io/server-alias: 'shop.y.org'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/'}]}}
---
kind: Step
name: the alias is served
---
kind: Case
name: a rule of the same namespace
---
kind: Ingress
metadata:
  namespace: shop
  name: own
spec:
  rules:
  - {host: 'shop.y.org', http: {paths: [{path: '/own'}]}}
---
kind: Step
name: that rule is deleted
delete: [Ingress shop/own]
---
kind: Case
name: a rule of another namespace
---
kind: Ingress
metadata:
  namespace: other
  name: site
spec:
  rules:
  - {host: 'shop.y.org', http: {paths: [{path: '/'}]}}
---
kind: Step
name: that namespace reinstalls its site
delete: [Ingress other/site]
---
kind: Case
name: a held rule with a protection
---
kind: Ingress
metadata:
  namespace: shop
  name: admin
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: 'shop.y.org', http: {paths: [{path: '/admin'}]}}
---
kind: Case
name: a wildcard of another namespace
---
kind: Ingress
metadata:
  namespace: other
  name: all
spec:
  rules:
  - {host: '*.y.org', http: {paths: [{path: '/'}]}}
---
kind: Case
name: a route
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}
---
kind: HTTPRoute
metadata: {namespace: other, name: route}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['shop.y.org']
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Case
name: a wildcard route
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}
---
kind: HTTPRoute
metadata: {namespace: other, name: route}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['*.y.org']
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Case
name: a listener
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: shop.y.org, allowedRoutes: {namespaces: {from: All}}}
---
kind: Case
name: a redirect from www
---
kind: Ingress
metadata:
  namespace: other
  name: site
  annotations:
    nginx.ingress.kubernetes.io/from-to-www-redirect: 'true'
spec:
  rules:
  - {host: 'www.shop.y.org', http: {paths: [{path: '/'}]}}
---
kind: Case
name: a newer alias
---
kind: Ingress
metadata:
  namespace: other
  name: site
  annotations:
    nginx.ingress.kubernetes.io/server-alias: 'shop.y.org'
spec:
  rules:
  - {host: 'other.x.org', http: {paths: [{path: '/'}]}}
