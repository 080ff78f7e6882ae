# What closes all listeners of a Gateway also closes those of its ListenerSets.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  allowedListeners: {namespaces: {from: All}}
  listeners: [{name: http, protocol: HTTP, port: 80}]
---
kind: ListenerSet
metadata: {namespace: shop, name: site}
spec:
  parentRef: {namespace: edge, name: public}
  listeners: [{name: http, protocol: HTTP, port: 80, hostname: a.x.org}]
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{kind: ListenerSet, name: site}]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Case
name: a policy for the Gateway
---
kind: SecurityPolicy
metadata: {namespace: edge, name: login}
spec: {targetRefs: [{kind: Gateway, name: public}]}
---
kind: Case
name: a policy for one of the Gateway's listeners, which is not inherited
---
kind: SecurityPolicy
metadata: {namespace: edge, name: login}
spec: {targetRefs: [{kind: Gateway, name: public, sectionName: http}]}
---
kind: Case
name: a policy for the set
---
kind: SecurityPolicy
metadata: {namespace: shop, name: login}
spec: {targetRefs: [{kind: ListenerSet, name: site}]}
---
kind: Case
name: an unknown field in a held edit of the Gateway
---
kind: Gateway
metadata: {namespace: edge, name: public, labels: {state: held}}
spec:
  gatewayClassName: holdfast
  allowedListeners: {namespaces: {from: All}}
  listeners: [{name: http, protocol: HTTP, port: 80}]
  firewall: strict
