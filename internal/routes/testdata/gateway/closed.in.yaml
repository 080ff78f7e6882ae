# A field that cannot be enforced closes only the listeners that it concerns, and leaves Accepted and the address.
kind: Options
gatewayAPI: {class: holdfast}
publish: {addresses: [192.0.2.1]}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  tls: {frontend: {default: {validation: {caCertificateRefs: [{kind: ConfigMap, name: ca}]}}}}
  listeners:
  - {name: a, protocol: HTTP, port: 80, hostname: 'a.org', allowedRoutes: {namespaces: {from: All}}}
  - {name: login, protocol: HTTP, port: 80, hostname: 'b.org', allowedRoutes: {namespaces: {from: All}}, filters: {requests: [{type: ExternalAuth}]}}
  - {name: mutual, protocol: HTTPS, port: 443, hostname: 'a.org', allowedRoutes: {namespaces: {from: All}}, tls: {certificateRefs: [{name: tls}]}}
---
kind: Gateway
metadata: {namespace: edge, name: office, annotations: {nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8}}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: c, protocol: HTTP, port: 80, hostname: 'c.org', allowedRoutes: {namespaces: {from: All}}}
---
kind: HTTPRoute
metadata: {namespace: shop, name: all}
spec:
  parentRefs: [{namespace: edge, name: public}, {namespace: edge, name: office}]
  rules:
  - {backendRefs: [{name: web, port: 80}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: rules}
spec:
  parentRefs: [{namespace: edge, name: public, sectionName: a}]
  hostnames: [a.org]
  rules:
  - {matches: [{path: {value: /ok}}], backendRefs: [{namespace: shop, name: web, port: 80}]}
  - {matches: [{path: {value: /login}}], backendRefs: [{namespace: shop, name: web, port: 80}], filters: [{type: ExtensionRef}]}
  - {matches: [{path: {value: /auth}}], backendRefs: [{namespace: shop, name: web, port: 80}], filters: [{type: ExternalAuth}]}
  - {matches: [{path: {value: /none}}]}
---
kind: GRPCRoute
metadata: {namespace: shop, name: grpc}
spec:
  parentRefs: [{namespace: edge, name: public, sectionName: a}]
  hostnames: [a.org]
  rules:
  - {matches: [{method: {service: a.B}}], backendRefs: [{name: web, port: 80}]}
  - {matches: [{method: {service: a.C}}], backendRefs: [{name: absent, port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: web}
spec:
  ports: [{port: 80}]
---
kind: Secret
metadata: {namespace: edge, name: tls, labels: {certificate: 'a.org'}}
type: kubernetes.io/tls
