# Some applications must terminate TLS themselves, for example to check client certificates. A TLSRoute sends their
# connections to the pods without decrypting them, by the server name in the handshake.
#
# The fleet needs the Gateway API, the CRD of TLSRoute v1, and the setting spec.ingress.gatewayAPI.passthrough. Read
# docs/tasks/tls.md#what-passthrough-costs first. With Helm, set that as a chart value. In the demo, patch the
# template:
#
#   $ kubectl -n edge patch haproxytemplateconfig edge --type=merge -p '{"spec":{"ingress":{"gatewayAPI":{"passthrough":true}}}}'
#   $ kubectl -n edge wait haproxytemplateconfig/edge --for=condition=Ready --timeout=2m
#
# To try the example, first do the setup in README.md. Then start a sample application that admits only the client
# ann:
#
#   $ openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN=vault.example -addext subjectAltName=DNS:vault.example -keyout vault.key -out vault.crt
#   $ openssl req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN=ann -keyout ann.key -out ann.crt
#   $ kubectl -n examples create secret generic vault --from-file=vault.crt --from-file=vault.key --from-file=ann.crt
#   $ kubectl apply -f examples/tls-application.yaml
#   $ kubectl apply -f examples/passthrough.yaml
#   $ kubectl -n examples rollout status deployment/vault
#   $ kubectl -n examples wait servedroute/tlsroute:vault --for=condition=Served --timeout=2m
#
# The client sees the pod's certificate, and the pod sees the client's:
#
#   $ curl -sS --cacert vault.crt --cert ann.crt --key ann.key --connect-to ::127.0.0.1:8443 https://vault.example/
#   $ kubectl -n examples get servedroute tlsroute:vault -o jsonpath='{.status.fleets[0].routes[0].action} {.status.access}{"\n"}'
#   hello ann, from the pod
#   Passthrough Public
#
# The access is Public, because Holdfast cannot see what the pod checks. Further hosts need no reload. To turn
# passthrough off again:
#
#   $ kubectl delete -f examples/passthrough.yaml
#   $ kubectl -n examples wait servedroute/tlsroute:vault --for=delete --timeout=2m
#   $ kubectl -n edge patch haproxytemplateconfig edge --type=merge -p '{"spec":{"ingress":{"gatewayAPI":{"passthrough":null}}}}'
#   $ kubectl -n edge wait haproxytemplateconfig/edge --for=condition=Ready --timeout=2m
#
# If the proxy closes an HTTP/1 connection after a large response, a slow client that sends more data or a TLS
# close_notify meanwhile can lose the end of that response. The second hop of passthrough makes this more likely.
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
