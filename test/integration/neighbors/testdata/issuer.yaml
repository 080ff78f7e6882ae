apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: pebble, namespace: web}
spec:
  acme:
    server: https://127.0.0.1:14000/dir
    skipTLSVerify: true
    privateKeySecretRef: {name: pebble-account}
    solvers:
    - http01:
        ingress: {ingressClassName: holdfast}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: pebble-gateway, namespace: web}
spec:
  acme:
    server: https://127.0.0.1:14000/dir
    skipTLSVerify: true
    privateKeySecretRef: {name: pebble-gateway-account}
    solvers:
    - http01:
        gatewayHTTPRoute:
          parentRefs:
          - {kind: Gateway, namespace: web, name: sites}
