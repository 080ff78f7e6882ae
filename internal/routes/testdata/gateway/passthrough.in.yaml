# The status of TLS listeners and TLSRoutes.
kind: Options
gatewayAPI: {class: holdfast, passthrough: true}
publish: {addresses: [192.0.2.1]}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  allowedListeners: {namespaces: {from: All}}
  listeners:
  - {name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}
  - {name: tls, protocol: TLS, port: 443, hostname: "*.x.org", tls: {mode: Passthrough}, allowedRoutes: {namespaces: {from: All}}}
  - {name: both-tls, protocol: TLS, port: 443, hostname: both.org, tls: {mode: Passthrough}}
  - {name: both-https, protocol: HTTPS, port: 443, hostname: both.org}
  - {name: own, protocol: TLS, port: 443, hostname: own.x.org, tls: {mode: Passthrough}, allowedRoutes: {kinds: [{kind: TLSRoute}, {kind: HTTPRoute}]}}
  - {name: terminate, protocol: TLS, port: 8443, hostname: terminate.org, tls: {mode: Terminate}}
  - {name: port, protocol: TLS, port: 9093, hostname: port.org, tls: {mode: Passthrough}}
  - {name: options, protocol: TLS, port: 443, hostname: options.x.org, tls: {mode: Passthrough, options: {a: b}}, allowedRoutes: {namespaces: {from: All}}}
---
kind: ListenerSet
metadata: {namespace: edge, name: more}
spec:
  parentRef: {name: public}
  listeners: [{name: tls, protocol: TLS, port: 443, hostname: set.org, tls: {mode: Passthrough}, allowedRoutes: {namespaces: {from: All}}}]
---
kind: ListenerSet
metadata: {namespace: edge, name: conflict}
spec: {parentRef: {name: public}, listeners: [{name: https, protocol: HTTPS, port: 443, hostname: "*.x.org"}]}
---
kind: TLSRoute
metadata: {namespace: edge, name: terminated}
spec: {parentRefs: [{name: public, sectionName: both-https}], hostnames: [both.org], rules: [{backendRefs: [{name: web, port: 80}]}]}
---
# A tenant cannot pass a host through on its own, but can decrypt its own host.
kind: ListenerSet
metadata: {namespace: shop, name: tenant}
spec:
  parentRef: {namespace: edge, name: public}
  listeners:
  - {name: tls, protocol: TLS, port: 443, hostname: tenant.org, tls: {mode: Passthrough}}
  - {name: https, protocol: HTTPS, port: 443, hostname: decrypted.x.org}
---
kind: Service
metadata: {namespace: shop, name: db}
spec: {ports: [{port: 443, appProtocol: https}]}
---
kind: TLSRoute
metadata: {namespace: shop, name: db}
spec:
  parentRefs: [{namespace: edge, name: public}, {namespace: edge, name: more, kind: ListenerSet}]
  hostnames: [db.x.org, set.org]
  rules: [{backendRefs: [{name: db, port: 443}]}]
---
kind: TLSRoute
metadata: {namespace: shop, name: through-own-set}
spec:
  parentRefs: [{name: tenant, kind: ListenerSet}]
  hostnames: [tenant.org]
  rules: [{backendRefs: [{name: db, port: 443}]}]
---
kind: TLSRoute
metadata: {namespace: shop, name: decrypted}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [decrypted.x.org]
  rules: [{backendRefs: [{name: db, port: 443}]}]
---
kind: TLSRoute
metadata: {namespace: shop, name: options}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [options.x.org]
  rules: [{backendRefs: [{name: db, port: 443}]}]
---
# A stranger gets the requests on port 80 neither for an owned host, nor for one whose TLS listener refuses it.
kind: HTTPRoute
metadata: {namespace: blog, name: stranger}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [db.x.org, own.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
# It cannot decrypt an owned host either.
kind: ListenerSet
metadata: {namespace: blog, name: stranger}
spec:
  parentRef: {namespace: edge, name: public}
  listeners: [{name: https, protocol: HTTPS, port: 443, hostname: db.x.org}]
