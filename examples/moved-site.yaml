apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: wiki
  namespace: examples
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: wiki.example}
  - name: https
    protocol: HTTPS
    port: 443
    hostname: wiki.example
    tls:
      certificateRefs:
      - name: wiki-tls
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: wiki
  namespace: examples
  annotations:
    nginx.ingress.kubernetes.io/auth-type: basic
    nginx.ingress.kubernetes.io/auth-secret: wiki-users
spec:
  parentRefs:
  - {name: wiki, sectionName: https}
  hostnames: [wiki.example]
  rules:
  - backendRefs:
    - {name: hello, port: 80}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: wiki-redirect
  namespace: examples
spec:
  parentRefs:
  - {name: wiki, sectionName: http}
  rules:
  - filters:
    - type: RequestRedirect
      requestRedirect: {scheme: https, statusCode: 308}
