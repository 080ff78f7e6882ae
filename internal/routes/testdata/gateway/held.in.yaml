# A held edit falls back to the served revision, unless it removes a path or may add a protection. No Ingress is served.
kind: Options
gatewayAPI: {class: holdfast, exclusive: true}
publish: {addresses: [192.0.2.1]}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}
---
kind: Ingress
metadata: {namespace: shop, name: site}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules: [{host: i.org}]
---
kind: HTTPRoute
metadata: {namespace: shop, name: grows}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [a.org]
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: grows, labels: {state: held}}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [a.org]
  rules:
  - {backendRefs: [{name: web, port: 80}]}
  - {matches: [{path: {value: /new}}], backendRefs: [{namespace: shop, name: web, port: 80}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: filtered}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [b.org]
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: filtered, labels: {state: held}}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [b.org]
  rules:
  - {backendRefs: [{name: web, port: 80}], filters: [{type: ExternalAuth}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: leaves}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [c.org]
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: leaves, labels: {state: held}}
spec:
  parentRefs: [{namespace: edge, name: other}]
  hostnames: [c.org]
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: new, labels: {state: held}}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [d.org]
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: web}
spec:
  ports: [{port: 80}]
