# One object of every kind of the Gateway API. The GatewayClass is part of the installation.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public, namespace: apps}
spec:
  gatewayClassName: holdfast
  allowedListeners: {namespaces: {from: All}}
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: "*.apps.example"}
  - {name: tls, protocol: TLS, port: 443, hostname: vault.example, tls: {mode: Passthrough}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: web, namespace: apps}
spec:
  parentRefs: [{name: public}]
  hostnames: [web.apps.example]
  rules:
  - backendRefs: [{name: web, port: 80}]
  - matches: [{path: {type: RegularExpression, value: "/old/[0-9]+"}}]
    filters: [{type: RequestRedirect, requestRedirect: {hostname: new.example, statusCode: 301}}]
  - matches: [{path: {value: /ledger}}]
    backendRefs: [{name: ledger, port: 443}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {name: greeter, namespace: apps}
spec:
  parentRefs: [{name: public}]
  hostnames: [grpc.apps.example]
  rules:
  - backendRefs: [{name: web, port: 80}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata: {name: vault, namespace: apps}
spec:
  parentRefs: [{name: public}]
  hostnames: [vault.example]
  rules:
  - backendRefs: [{name: vault, port: 443}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {name: ledger, namespace: apps}
spec:
  targetRefs: [{group: "", kind: Service, name: ledger}]
  validation:
    hostname: ledger.example
    caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]
---
apiVersion: gateway.networking.k8s.io/v1beta1
kind: ReferenceGrant
metadata: {name: team, namespace: apps}
spec:
  from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: team}]
  to: [{group: "", kind: Service, name: web}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata: {name: news, namespace: team}
spec:
  parentRef: {namespace: apps, name: public}
  listeners:
  - {name: https, protocol: HTTPS, port: 443, hostname: news.example, tls: {certificateRefs: [{name: tls}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: news, namespace: team}
spec:
  parentRefs: [{kind: ListenerSet, name: news}]
  hostnames: [news.example]
  rules:
  - backendRefs: [{namespace: apps, name: web, port: 80}]
