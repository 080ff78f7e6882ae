# A route responds with 403 if it asks for client certificates, which only Ingresses support, or if its Gateway has a
# protection in its annotations.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Case
name: on the route
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: shop.x.org, allowedRoutes: {namespaces: {from: All}}}
---
kind: HTTPRoute
metadata:
  namespace: shop
  name: site
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: ca
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Case
name: on the Gateway
---
kind: Gateway
metadata:
  namespace: edge
  name: public
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'http://web/'
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: shop.x.org, allowedRoutes: {namespaces: {from: All}}}
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
