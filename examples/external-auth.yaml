# For each request to this Ingress, the proxy first asks the Service login. If that responds with 2xx, the application
# gets the request, with the header X-User that login returned.
#
# To try it, first do the setup in README.md.
#
#   $ kubectl apply -f examples/external-auth.yaml
#   $ kubectl -n examples wait servedroute/portal --for=condition=Served --timeout=2m
#
# The sample server accepts the cookie session=valid. The third request shows that a client cannot choose its own
# X-User:
#
#   $ curl -sS -H 'Host: portal.example' http://127.0.0.1:8080/ -o /dev/null -w '%{http_code}\n'
#   $ curl -sS -H 'Host: portal.example' -b session=valid http://127.0.0.1:8080/
#   $ curl -sS -H 'Host: portal.example' -b session=valid -H 'X-User: admin' http://127.0.0.1:8080/
#   401
#   hello ann, from v1 at /
#   hello ann, from v1 at /
#
# To pass a header on under another name, add a configuration-snippet with these two directives: "auth_request_set
# $user $upstream_http_x_user; proxy_set_header X-Name $user;". Clients cannot supply that header either, and it is
# omitted if its variable is empty.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: portal
  namespace: examples
  annotations:
    nginx.ingress.kubernetes.io/auth-url: http://login.examples.svc.cluster.local/check
    nginx.ingress.kubernetes.io/auth-response-headers: X-User
spec:
  ingressClassName: holdfast
  rules:
  - host: portal.example
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service:
            name: hello
            port:
              number: 80
