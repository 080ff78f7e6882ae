# A challenge is served only while its namespace could have an ordinary path on the host.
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
name: a free host
---
kind: Ingress
metadata: {namespace: u, name: solver}
spec:
  rules:
  - {host: 'a.x.test', http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: HTTPRoute
metadata: {namespace: v, name: solver}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['a.x.test']
  rules:
  - {matches: [{path: {type: Exact, value: /.well-known/acme-challenge/token2}}], backendRefs: [{name: web, port: 80}]}
---
kind: Step
name: another namespace takes it
---
kind: Ingress
metadata: {namespace: t, name: site}
spec:
  rules:
  - {host: 'a.x.test', http: {paths: [{path: /}]}}
---
kind: Step
name: the solvers stay refused while the owner reinstalls
delete: [Ingress t/site]
---
kind: Case
name: a wildcard appears above a solver
---
kind: Ingress
metadata: {namespace: u, name: solver}
spec:
  rules:
  - {host: 'a.x.test', http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: Ingress
metadata: {namespace: t, name: site}
spec:
  rules:
  - {host: '*.x.test', http: {paths: [{path: /}]}}
---
kind: Step
name: the wildcard is reinstalled
delete: [Ingress t/site]
---
kind: Step
name: the wildcard is back, and the solver is deleted
delete: [Ingress u/solver]
---
kind: Ingress
metadata: {namespace: t, name: site}
spec:
  rules:
  - {host: '*.x.test', http: {paths: [{path: /}]}}
---
kind: Case
name: a name starts to redirect
---
kind: Ingress
metadata: {namespace: u, name: solver}
spec:
  rules:
  - {host: 'www.e.test', http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: Ingress
metadata: {namespace: t, name: site, annotations: {nginx.ingress.kubernetes.io/from-to-www-redirect: 'true'}}
spec:
  rules:
  - {host: 'e.test', http: {paths: [{path: /}]}}
---
kind: Case
name: stale objects are refused
---
kind: Ingress
metadata: {namespace: prod, name: site}
spec:
  rules:
  - {host: 'a.test', http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: prod, name: wildcard}
spec:
  rules:
  - {host: '*.x.test', http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: staging, name: site}
spec:
  rules:
  - {host: 'a.test', http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: staging, name: wildcard}
spec:
  rules:
  - {host: '*.x.test', http: {paths: [{path: /}]}}
---
kind: Step
name: their new solvers are barred while the hosts are free
delete: [Ingress prod/site, Ingress prod/wildcard]
---
kind: Ingress
metadata: {namespace: staging, name: solver}
spec:
  rules:
  - {host: 'a.test', http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
  - {host: 'a.x.test', http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: Case
name: the operator has assigned the host
---
kind: Options
gatewayAPI: {class: holdfast}
tenants: {hostOwners: {a.test: t}, sharedHosts: [a.test]}
---
kind: Ingress
metadata: {namespace: u, name: solver}
spec:
  rules:
  - {host: 'a.test', http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: HTTPRoute
metadata: {namespace: v, name: solver}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['a.test']
  rules:
  - {matches: [{path: {type: Exact, value: /.well-known/acme-challenge/token}}], backendRefs: [{name: web, port: 80}]}
---
kind: HTTPRoute
metadata: {namespace: edge, name: solver}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['a.test']
  rules:
  - {matches: [{path: {type: Exact, value: /.well-known/acme-challenge/token}}], backendRefs: [{name: web, port: 80}]}
