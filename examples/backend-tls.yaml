# With this BackendTLSPolicy, the proxies use TLS to the Service ledger. They send a request only to a pod whose
# certificate is valid for ledger.examples.svc, and was issued by a CA in the ConfigMap ledger-ca.
#
# Keep appProtocol: https on the Service. Without it, a route uses plaintext until its policy has been deployed, and
# again if the policy is deleted.
#
# The fleet needs the Gateway API, and the CRD of BackendTLSPolicy v1. To try the example, first do the setup in
# README.md. Then start a sample application with a self-signed certificate, which is its own CA:
#
#   $ openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN=ledger -addext subjectAltName=DNS:ledger.examples.svc -keyout ledger.key -out ledger.crt
#   $ kubectl -n examples create secret tls ledger --cert=ledger.crt --key=ledger.key
#   $ kubectl -n examples create configmap ledger-ca --from-file=ca.crt=ledger.crt
#   $ kubectl apply -f examples/verified-application.yaml
#   $ kubectl apply -f examples/backend-tls.yaml
#   $ kubectl -n examples rollout status deployment/ledger
#   $ kubectl -n examples wait servedroute/httproute:ledger --for=condition=Served --timeout=2m
#
# The ServedRoute says whether a policy applies to its backend:
#
#   $ curl -sS -H 'Host: ledger.example' http://127.0.0.1:8080/
#   $ kubectl -n examples get servedroute httproute:ledger -o jsonpath='{.status.fleets[0].routes[0].backendVerified}{"\n"}'
#   hello over TLS, from ledger.examples.svc
#   true
#
# If a pod has another CA, another name, an expired certificate or no TLS, the ServedRoute says BackendTLSFailed, and
# the access log has a backend_error, such as SSL_MISMATCH_SNI.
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
