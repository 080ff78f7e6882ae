# This issuer names no Gateway. The set's annotation attaches the solver to the set's parent.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: own, namespace: examples-team}
spec:
  acme:
    server: https://127.0.0.1:14000/dir
    skipTLSVerify: true
    privateKeySecretRef: {name: pebble-account}
    solvers:
    - http01:
        gatewayHTTPRoute: {}
---
apiVersion: gateway.networking.k8s.io/v1
kind: ListenerSet
metadata:
  name: no-routes
  namespace: examples-team
  annotations:
    cert-manager.io/issuer: own
    acme.cert-manager.io/http01-parentreffallback: "true"
spec:
  parentRef: {namespace: examples, name: shared}
  listeners:
  - name: https
    protocol: HTTPS
    port: 443
    hostname: no-routes.teams.example
    tls:
      certificateRefs: [{name: no-routes-tls}]
