# examples/listener-set.yaml names this issuer.
apiVersion: cert-manager.io/v1
kind: ClusterIssuer
metadata: {name: acme}
spec:
  acme:
    server: https://127.0.0.1:14000/dir
    skipTLSVerify: true
    privateKeySecretRef: {name: pebble-cluster-account}
    solvers:
    - http01:
        gatewayHTTPRoute:
          parentRefs:
          - {kind: Gateway, namespace: examples, name: shared}
