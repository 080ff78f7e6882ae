# This Ingress publishes an application under /api, and removes that prefix before the application gets the request.
#
# To try it, first do the setup in README.md.
#
#   $ kubectl apply -f examples/rewrite.yaml
#   $ kubectl -n examples wait servedroute/rewrite --for=condition=Served --timeout=2m
#
# The sample application prints the path that it received. The query is kept, and /apiary does not match:
#
#   $ curl -sS -H 'Host: rewrite.example' 'http://127.0.0.1:8080/api/orders?page=2'
#   $ curl -sS -H 'Host: rewrite.example' http://127.0.0.1:8080/api
#   $ curl -sS -H 'Host: rewrite.example' http://127.0.0.1:8080/apiary -o /dev/null -w '%{http_code}\n'
#   hello from v1 at /orders?page=2
#   hello from v1 at /
#   404
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: rewrite
  namespace: examples
  annotations:
    nginx.ingress.kubernetes.io/use-regex: "true"
    # $2 is the second group of the path below.
    nginx.ingress.kubernetes.io/rewrite-target: /$2
spec:
  ingressClassName: holdfast
  rules:
  - host: rewrite.example
    http:
      paths:
      - path: /api(/|$)(.*)
        pathType: ImplementationSpecific
        backend:
          service:
            name: hello
            port:
              number: 80
