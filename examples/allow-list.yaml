# This Ingress admits the clients of two networks. All other clients get 403.
#
# To try it, first do the setup in README.md.
#
#   $ kubectl apply -f examples/allow-list.yaml
#   $ kubectl -n examples wait servedroute/office --for=condition=Served --timeout=2m
#
# Your address is not on the list, and claiming another one in a header does not help:
#
#   $ curl -sS -H 'Host: office.example' http://127.0.0.1:8080/ -o /dev/null -w '%{http_code}\n'
#   $ curl -sS -H 'Host: office.example' -H 'X-Forwarded-For: 192.0.2.1' http://127.0.0.1:8080/ -o /dev/null -w '%{http_code}\n'
#   403
#   403
#
# Now allow your own address. Through kubectl port-forward, the proxy sees a loopback address or, in the demo, an
# address in 10.244.0.0/16:
#
#   $ kubectl -n examples annotate --overwrite ingress office nginx.ingress.kubernetes.io/allowlist-source-range=127.0.0.1,::1,10.244.0.0/16
#   $ kubectl -n examples wait servedroute/office --for=condition=Served --timeout=2m
#
# The same request now succeeds:
#
#   $ curl -sS -H 'Host: office.example' http://127.0.0.1:8080/
#   hello from v1 at /
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: office
  namespace: examples
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: 192.0.2.0/24,2001:db8::/32
spec:
  ingressClassName: holdfast
  rules:
  - host: office.example
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service:
            name: hello
            port:
              number: 80
