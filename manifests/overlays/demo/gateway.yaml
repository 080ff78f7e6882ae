# The blog under a second name, through the Gateway API.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: public
  namespace: web
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: news.example}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: news
  namespace: web
spec:
  parentRefs:
  - name: public
  rules:
  - backendRefs:
    - {name: blog, port: 80}
