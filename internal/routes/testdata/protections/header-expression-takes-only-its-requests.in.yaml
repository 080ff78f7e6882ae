# A regular expression for a header is served. A value that cannot be tested closes only the requests that have that name.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}
---
kind: Case
name: an expression
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['a.test']
  rules:
  - backendRefs: [{name: web, port: 80}]
  - matches: [{headers: [{type: RegularExpression, name: Track, value: '^beta.*'}]}]
    backendRefs: [{name: web, port: 80}]
---
kind: Case
name: a costly expression, and one for a parameter
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['a.test']
  rules:
  - backendRefs: [{name: web, port: 80}]
  - matches: [{method: GET, headers: [{type: RegularExpression, name: Track, value: '(a+)+'}]}, {queryParams: [{type: RegularExpression, name: track, value: b.*}]}]
    backendRefs: [{name: web, port: 80}]
---
kind: Case
name: a protected match is held
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['a.test']
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: staff, labels: {state: held}, annotations: {nginx.ingress.kubernetes.io/allowlist-source-range: 192.0.2.1}}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['a.test']
  rules:
  - matches: [{headers: [{type: RegularExpression, name: Role, value: admin.*}]}]
    backendRefs: [{name: web, port: 80}]
