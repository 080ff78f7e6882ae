apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata:
  name: ledger
  namespace: examples
spec:
  targetRefs:
  - {group: "", kind: Service, name: ledger}
  validation:
    hostname: ledger.examples.svc
    caCertificateRefs:
    - {group: "", kind: ConfigMap, name: ledger-ca}
---
apiVersion: v1
kind: Service
metadata:
  name: ledger
  namespace: examples
spec:
  selector: {app: ledger}
  ports:
  - {port: 443, targetPort: 8006, appProtocol: https}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: ledger
  namespace: examples
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: ledger.example}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: ledger
  namespace: examples
spec:
  parentRefs:
  - name: ledger
  rules:
  - backendRefs:
    - {name: ledger, port: 443}
