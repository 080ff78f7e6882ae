# A guest's host does not keep a namespace from reinstalling the wildcard above it. The wildcard stays exclusive.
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
kind: Step
name: t has the wildcard
---
kind: HTTPRoute
metadata: {namespace: t, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['*.x.test']
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: Step
name: the Gateway's namespace adds a host
---
kind: HTTPRoute
metadata: {namespace: edge, name: status}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['status.x.test']
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: Step
name: t uninstalls
delete: [HTTPRoute t/site]
---
kind: Case
name: a stranger cannot have the wildcard
---
kind: HTTPRoute
metadata: {namespace: u, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['*.x.test']
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: Case
name: t cannot have a broader one
---
kind: HTTPRoute
metadata: {namespace: t, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['*.test']
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: Case
name: t reinstalls
---
kind: HTTPRoute
metadata: {namespace: t, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['*.x.test']
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: Step
name: a stranger gets no host below it
---
kind: HTTPRoute
metadata: {namespace: u, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['a.x.test']
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: Case
name: the guest leaves too, and a stranger takes its host
delete: [HTTPRoute edge/status]
---
kind: HTTPRoute
metadata: {namespace: u, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['status.x.test']
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: Step
name: t does not get the wildcard above that host
---
kind: HTTPRoute
metadata: {namespace: t, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['*.x.test']
  rules:
  - {backendRefs: [{name: web, port: 80}]}
