# This route sends requests with the header X-Beta: yes to a new version, and all others to the current one.
#
# To try it, first do the setup in README.md.
#
#   $ kubectl apply -f examples/gateway.yaml
#   $ kubectl -n examples wait servedroute/httproute:hello --for=condition=Served --timeout=2m
#
# Send a request without the header, and one with it:
#
#   $ curl -sS -H 'Host: hello.apps.example' http://127.0.0.1:8080/
#   $ curl -sS -H 'Host: hello.apps.example' -H 'X-Beta: yes' http://127.0.0.1:8080/
#   hello from v1 at /
#   hello from v2 at /
#
# The weights split the remaining requests. With 90 and 10, each request has a chance of 10% to reach hello-v2. Move
# all of them there:
#
#   $ kubectl -n examples patch httproute hello --type=json -p '[{"op": "replace", "path": "/spec/rules/0/backendRefs", "value": [{"name": "hello", "port": 80, "weight": 0}, {"name": "hello-v2", "port": 80, "weight": 100}]}]'
#
# The proxies apply this without a reload:
#
#   $ curl -sS -H 'Host: hello.apps.example' http://127.0.0.1:8080/
#   hello from v2 at /
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: apps
  namespace: examples
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, hostname: "*.apps.example"}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: hello
  namespace: examples
spec:
  parentRefs:
  - name: apps
  hostnames: [hello.apps.example]
  rules:
  - backendRefs:
    - {name: hello, port: 80, weight: 100}
    - {name: hello-v2, port: 80, weight: 0}
  - matches:
    - headers:
      - {name: X-Beta, value: "yes"}
    backendRefs:
    - {name: hello-v2, port: 80}
