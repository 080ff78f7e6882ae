# Without the setting, the status names it. A TLSRoute keeps the host that it had.
kind: Options
gatewayAPI: {class: holdfast}
publish: {addresses: [192.0.2.1]}
---
kind: Owners
hosts: {db.x.org: "gateway:shop"}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}
  - {name: tls, protocol: TLS, port: 443, tls: {mode: Passthrough}, allowedRoutes: {namespaces: {from: All}, kinds: [{kind: TLSRoute}]}}
---
kind: HTTPRoute
metadata: {namespace: blog, name: stranger}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [db.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: TLSRoute
metadata: {namespace: shop, name: db}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [db.x.org]
  rules: [{backendRefs: [{name: db, port: 443}]}]
