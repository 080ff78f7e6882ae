# Gateways merge, unless they conflict or ask for infrastructure of their own.
kind: Options
gatewayAPI: {class: holdfast, gateways: [edge/*]}
publish: {addresses: [192.0.2.1]}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  addresses: [{value: 192.0.2.1}]
  listeners:
  - {name: a, protocol: HTTP, port: 80, hostname: 'a.org', allowedRoutes: {namespaces: {from: All}}}
  - {name: tcp, protocol: TCP, port: 22, allowedRoutes: {namespaces: {from: All}}}
  - {name: decrypted, protocol: HTTP, port: 443}
  - {name: high, protocol: HTTP, port: 8080, allowedRoutes: {namespaces: {from: All}}}
---
kind: Gateway
metadata: {namespace: edge, name: newer}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: a, protocol: HTTP, port: 80, hostname: 'a.org', allowedRoutes: {namespaces: {from: All}}}
  - {name: b, protocol: HTTP, port: 80, hostname: 'b.org', allowedRoutes: {namespaces: {from: All}}}
---
kind: Gateway
metadata: {namespace: edge, name: internal}
spec:
  gatewayClassName: holdfast
  infrastructure: {annotations: {internal: "true"}}
  listeners:
  - {name: c, protocol: HTTP, port: 80, hostname: 'c.org', allowedRoutes: {namespaces: {from: All}}}
---
kind: Gateway
metadata: {namespace: edge, name: private}
spec:
  gatewayClassName: holdfast
  addresses: [{value: 10.0.0.1}]
  listeners:
  - {name: d, protocol: HTTP, port: 80, hostname: 'd.org', allowedRoutes: {namespaces: {from: All}}}
---
kind: Gateway
metadata: {namespace: edge, name: foreign}
spec:
  gatewayClassName: other
  listeners:
  - {name: e, protocol: HTTP, port: 80, hostname: 'e.org', allowedRoutes: {namespaces: {from: All}}}
---
kind: Gateway
metadata: {namespace: shop, name: unselected}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: f, protocol: HTTP, port: 80, hostname: 'f.org', allowedRoutes: {namespaces: {from: All}}}
---
kind: HTTPRoute
metadata: {namespace: shop, name: all}
spec:
  parentRefs: [{namespace: edge, name: newer}, {namespace: edge, name: internal}, {namespace: edge, name: private}, {namespace: edge, name: foreign}]
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: web}
spec:
  ports: [{port: 80}]
