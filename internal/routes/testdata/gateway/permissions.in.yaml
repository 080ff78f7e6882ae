# A permission must exist in both the rendered and the held revision.
kind: Options
gatewayAPI: {class: holdfast}
publish: {addresses: [192.0.2.1]}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: a, protocol: HTTP, port: 80, hostname: 'a.org', allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {public: "yes"}}}}}
  - {name: b, protocol: HTTP, port: 80, hostname: 'b.org', allowedRoutes: {namespaces: {from: All}}}
  - {name: c, protocol: HTTPS, port: 443, hostname: 'c.org', tls: {certificateRefs: [{namespace: certs, name: granted}]}}
  - {name: d, protocol: HTTPS, port: 443, hostname: 'd.org', tls: {certificateRefs: [{namespace: certs, name: private}]}}
---
kind: Gateway
metadata: {namespace: edge, name: public, labels: {state: held}}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: a, protocol: HTTP, port: 80, hostname: 'a.org', allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {public: "yes"}}}}}
  - {name: b, protocol: HTTP, port: 80, hostname: 'b.org'}
  - {name: c, protocol: HTTPS, port: 443, hostname: 'c.org', tls: {certificateRefs: [{namespace: certs, name: granted}]}}
  - {name: d, protocol: HTTPS, port: 443, hostname: 'd.org', tls: {certificateRefs: [{namespace: certs, name: private}]}}
---
kind: Namespace
metadata: {name: shop, labels: {public: "yes"}}
---
kind: Namespace
metadata: {name: blog, labels: {public: "yes"}}
---
kind: Namespace
metadata: {name: blog, labels: {state: held}}
---
kind: HTTPRoute
metadata: {namespace: shop, name: a}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [a.org, b.org]
  rules:
  - {matches: [{path: {value: /granted}}], backendRefs: [{namespace: api, name: web, port: 80}]}
  - {matches: [{path: {value: /unnamed}}], backendRefs: [{namespace: api, name: db, port: 80}]}
  - {matches: [{path: {value: /revoked}}], backendRefs: [{namespace: old, name: web, port: 80}]}
  - {matches: [{path: {value: /future}}], backendRefs: [{namespace: new, name: web, port: 80}]}
  - {matches: [{path: {value: /narrowed}}], backendRefs: [{namespace: odd, name: web, port: 80}]}
---
kind: HTTPRoute
metadata: {namespace: blog, name: a}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [a.org]
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: ReferenceGrant
metadata: {namespace: api, name: g}
spec:
  from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: shop}]
  to: [{group: "", kind: Service, name: web}]
---
kind: ReferenceGrant
metadata: {namespace: old, name: g}
spec:
  from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: shop}]
  to: [{group: "", kind: Service}]
---
kind: ReferenceGrant
metadata: {namespace: old, name: g, labels: {state: held}}
spec:
  from: [{group: gateway.networking.k8s.io, kind: GRPCRoute, namespace: shop}]
  to: [{group: "", kind: Service}]
---
kind: ReferenceGrant
metadata: {namespace: new, name: g, labels: {state: held}}
spec:
  from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: shop}]
  to: [{group: "", kind: Service}]
---
kind: ReferenceGrant
metadata: {namespace: odd, name: g}
spec:
  from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: shop}]
  to: [{group: "", kind: Service, port: 81}]
---
kind: ReferenceGrant
metadata: {namespace: certs, name: g}
spec:
  from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: edge}]
  to: [{group: "", kind: Secret, name: granted}]
---
kind: Service
metadata: {namespace: api, name: web}
spec:
  ports: [{port: 80}]
---
kind: Service
metadata: {namespace: api, name: db}
spec:
  ports: [{port: 80}]
---
kind: Service
metadata: {namespace: old, name: web}
spec:
  ports: [{port: 80}]
---
kind: Service
metadata: {namespace: new, name: web}
spec:
  ports: [{port: 80}]
---
kind: Service
metadata: {namespace: odd, name: web}
spec:
  ports: [{port: 80}]
---
kind: Secret
metadata: {namespace: certs, name: granted, labels: {certificate: 'c.org'}}
type: kubernetes.io/tls
---
kind: Secret
metadata: {namespace: certs, name: private, labels: {certificate: 'd.org'}}
type: kubernetes.io/tls
