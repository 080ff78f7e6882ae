# An open route must not rewrite /public/admin to the protected /admin of the same Service.
kind: Case
name: an Ingress checks the rewritten path
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /admin}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: open
  annotations:
    nginx.ingress.kubernetes.io/use-regex: 'true'
    nginx.ingress.kubernetes.io/rewrite-target: '/$1'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: '/public/(.*)', pathType: ImplementationSpecific}]}}
---
kind: Case
name: an HTTPRoute gets a closed path
---
kind: Options
gatewayAPI: {class: holdfast}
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
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules:
  - matches: [{path: {value: /admin}}]
    backendRefs: [{name: web, port: 80}]
---
kind: HTTPRoute
metadata: {namespace: shop, name: open}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [shop.x.org]
  rules:
  - matches: [{path: {value: /public}}]
    filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}]
    backendRefs: [{name: web, port: 80}]
