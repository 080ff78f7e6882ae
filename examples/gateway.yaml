apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: apps
  namespace: examples
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: "*.apps.example"}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: hello
  namespace: examples
spec:
  parentRefs:
  - name: apps
  hostnames: [hello.apps.example]
  rules:
  - backendRefs:
    - {name: hello, port: 80, weight: 100}
    - {name: hello-v2, port: 80, weight: 0}
  - matches:
    - headers:
      - {name: X-Beta, value: "yes"}
    backendRefs:
    - {name: hello-v2, port: 80}
