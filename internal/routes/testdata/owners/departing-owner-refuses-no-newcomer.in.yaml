# An object that is created after the owner has deleted all its objects for a host gets the host when they are gone.
# Every other refusal stays.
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
kind: Ingress
metadata: {namespace: prod, name: site}
spec:
  rules:
  - {host: 'a.x.test', http: {paths: [{path: /}]}}
---
kind: Step
name: prod has the host
---
kind: Case
name: a newcomer
---
kind: Ingress
metadata: {namespace: prod, name: site, deletionTimestamp: '2026-02-01T00:01:00Z'}
spec:
  rules:
  - {host: 'a.x.test', http: {paths: [{path: /}]}}
---
kind: HTTPRoute
metadata: {namespace: new, name: site, creationTimestamp: '2026-02-01T00:01:00Z'}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['a.x.test']
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: Step
name: it gets the host
delete: [Ingress prod/site]
---
kind: Case
name: a wildcard, while the deletion waits in the queue
---
kind: Ingress
metadata: {namespace: prod, name: site, deletionTimestamp: '2026-02-01T00:01:00Z', labels: {state: waiting}}
spec:
  rules:
  - {host: 'a.x.test', http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: new, name: site, creationTimestamp: '2026-02-01T00:02:00Z'}
spec:
  rules:
  - {host: '*.x.test', http: {paths: [{path: /}]}}
---
kind: Step
name: it gets the domain
delete: [Ingress prod/site]
---
kind: Case
name: an object from before the deletion is edited
---
kind: Ingress
metadata: {namespace: prod, name: site, deletionTimestamp: '2026-02-01T00:01:00Z'}
spec:
  rules:
  - {host: 'a.x.test', http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: staging, name: site, creationTimestamp: '2026-02-01T00:00:00Z'}
spec:
  rules:
  - {host: 'a.x.test', http: {paths: [{path: /}]}}
---
kind: Step
name: it stays refused
delete: [Ingress prod/site]
---
kind: Case
name: another object of the owner stays
---
kind: Ingress
metadata: {namespace: prod, name: site, deletionTimestamp: '2026-02-01T00:01:00Z'}
spec:
  rules:
  - {host: 'a.x.test', http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: prod, name: api}
spec:
  rules:
  - {host: 'a.x.test', http: {paths: [{path: /api}]}}
---
kind: Ingress
metadata: {namespace: staging, name: site, creationTimestamp: '2026-02-01T00:02:00Z'}
spec:
  rules:
  - {host: 'a.x.test', http: {paths: [{path: /}]}}
---
kind: Step
name: that one is reinstalled
delete: [Ingress prod/api]
---
kind: Step
name: the refusal has lasted
delete: [Ingress prod/site]
---
kind: Case
name: a third namespace is in the way too
---
kind: Ingress
metadata: {namespace: prod, name: site, deletionTimestamp: '2026-02-01T00:01:00Z'}
spec:
  rules:
  - {host: 'a.x.test', http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: third, name: site}
spec:
  rules:
  - {host: 'b.x.test', http: {paths: [{path: /}]}}
---
kind: Step
name: a wildcard appears
---
kind: Ingress
metadata: {namespace: new, name: site, creationTimestamp: '2026-02-01T00:02:00Z'}
spec:
  rules:
  - {host: '*.x.test', http: {paths: [{path: /}]}}
---
kind: Step
name: it stays refused
delete: [Ingress prod/site, Ingress third/site]
---
kind: Case
name: a newcomer with a certificate and a solver
---
kind: Ingress
metadata: {namespace: prod, name: site, deletionTimestamp: '2026-02-01T00:01:00Z'}
spec:
  rules:
  - {host: 'a.x.test', http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: new, name: site, creationTimestamp: '2026-02-01T00:02:00Z'}
spec:
  tls: [{hosts: [a.x.test], secretName: tls}]
  rules:
  - {host: 'a.x.test', http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: new, name: solver, creationTimestamp: '2026-02-01T00:02:00Z'}
spec:
  rules:
  - {host: 'a.x.test', http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: Step
name: both are served
delete: [Ingress prod/site]
