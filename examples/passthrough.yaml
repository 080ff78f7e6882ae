apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: passthrough
  namespace: examples
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: tls, protocol: TLS, port: 443, hostname: vault.example, tls: {mode: Passthrough}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata:
  name: vault
  namespace: examples
spec:
  parentRefs:
  - name: passthrough
  hostnames: [vault.example]
  rules:
  - backendRefs:
    - {name: vault, port: 443}
