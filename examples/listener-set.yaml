apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata:
  name: news
  namespace: examples-team
  annotations:
    cert-manager.io/cluster-issuer: acme
spec:
  parentRef: {namespace: examples, name: shared}
  listeners:
  - name: https
    protocol: HTTPS
    port: 443
    hostname: news.teams.example
    tls:
      certificateRefs:
      - name: news-tls
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: news
  namespace: examples-team
spec:
  parentRefs:
  - {kind: ListenerSet, name: news}
  hostnames: [news.teams.example]
  rules:
  - backendRefs:
    - {namespace: examples, name: hello, port: 80}
