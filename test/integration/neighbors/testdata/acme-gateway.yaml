apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: sites, namespace: web}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80}
  - name: redirected
    protocol: HTTPS
    port: 443
    hostname: redirected.example
    tls:
      certificateRefs: [{name: redirected.example}]
    allowedRoutes:
      namespaces: {from: All}
  - name: both-schemes
    protocol: HTTPS
    port: 443
    hostname: both-schemes.example
    tls:
      certificateRefs: [{name: both-schemes.example}]
  - name: no-routes
    protocol: HTTPS
    port: 443
    hostname: no-routes.example
    tls:
      certificateRefs: [{name: no-routes.example}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: to-https, namespace: web}
spec:
  parentRefs: [{name: sites, sectionName: http}]
  rules:
  - filters:
    - type: RequestRedirect
      requestRedirect: {scheme: https, statusCode: 301}
---
# This password also applies on the listener that gets the challenges.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: both-schemes
  namespace: web
  annotations:
    nginx.ingress.kubernetes.io/auth-type: basic
    nginx.ingress.kubernetes.io/auth-secret: users
spec:
  parentRefs: [{name: sites}]
  hostnames: [both-schemes.example]
  rules:
  - backendRefs: [{name: shop, port: 80}]
---
# This route is in another namespace than the solver's.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: redirected
  namespace: team
  annotations:
    nginx.ingress.kubernetes.io/auth-type: basic
    nginx.ingress.kubernetes.io/auth-secret: users
spec:
  parentRefs: [{namespace: web, name: sites, sectionName: redirected}]
  hostnames: [redirected.example]
  rules:
  - backendRefs: [{namespace: web, name: shop, port: 80}]
---
apiVersion: gateway.networking.k8s.io/v1beta1
kind: ReferenceGrant
metadata: {name: team, namespace: web}
spec:
  from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: team}]
  to: [{group: "", kind: Service, name: shop}]
