# A solver without hostnames is served where an ordinary route without hostnames would be, and owns nothing.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Case
name: a listener for all hosts
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}
---
kind: HTTPRoute
metadata: {namespace: u, name: solver}
spec:
  parentRefs: [{namespace: edge, name: public}]
  rules:
  - {matches: [{path: {type: Exact, value: /.well-known/acme-challenge/token}}], backendRefs: [{name: web, port: 80}]}
---
kind: Step
name: the default backend keeps the hosts that no route names
---
kind: Options
gatewayAPI: {class: holdfast}
traffic: {defaultBackend: {namespace: u, service: web, port: 80}}
---
kind: Step
name: its namespace has a host
---
kind: HTTPRoute
metadata: {namespace: u, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['a.test']
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: Case
name: a listener for a wildcard
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: '*.x.test', allowedRoutes: {namespaces: {from: All}}}
---
kind: HTTPRoute
metadata: {namespace: u, name: solver}
spec:
  parentRefs: [{namespace: edge, name: public}]
  rules:
  - {matches: [{path: {type: Exact, value: /.well-known/acme-challenge/token}}], backendRefs: [{name: web, port: 80}]}
---
kind: Case
name: another namespace has a wildcard above the listener
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}
  - {name: narrow, protocol: HTTP, port: 80, hostname: '*.x.test', allowedRoutes: {namespaces: {from: All}}}
---
kind: HTTPRoute
metadata: {namespace: t, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['*.test']
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: HTTPRoute
metadata: {namespace: u, name: solver}
spec:
  parentRefs: [{namespace: edge, name: public}]
  rules:
  - {matches: [{path: {type: Exact, value: /.well-known/acme-challenge/token}}], backendRefs: [{name: web, port: 80}]}
