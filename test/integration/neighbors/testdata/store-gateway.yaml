apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: stores, namespace: web}
spec:
  gatewayClassName: holdfast
  listeners:
  - name: https
    protocol: HTTPS
    port: 443
    hostname: team-store.example
    tls:
      certificateRefs: [{name: web-tls}]
    allowedRoutes:
      namespaces: {from: All}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: store
  namespace: team
  annotations:
    nginx.ingress.kubernetes.io/auth-type: basic
    nginx.ingress.kubernetes.io/auth-secret: users
spec:
  parentRefs: [{namespace: web, name: stores, sectionName: https}]
  hostnames: [team-store.example]
  rules:
  - backendRefs: [{name: store, port: 80}]
