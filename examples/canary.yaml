# These two Ingresses have the same host and path. The second is a *canary Ingress*, which sends about 20% of the
# requests to the Service hello-v2.
#
# To try it, first do the setup in README.md.
#
#   $ kubectl apply -f examples/canary.yaml
#   $ kubectl -n examples wait servedroute/app servedroute/app-canary --for=condition=Served --timeout=2m
#
# Send 100 requests, and list the different responses. To count them, replace sort -u with sort | uniq -c:
#
#   $ for i in $(seq 100); do curl -sS -H 'Host: app.example' http://127.0.0.1:8080/; done | sort -u
#   hello from v1 at /
#   hello from v2 at /
#
# A tester, like any other client, can choose the version with the header X-Canary:
#
#   $ for i in $(seq 20); do curl -sS -H 'Host: app.example' -H 'X-Canary: always' http://127.0.0.1:8080/; done | sort -u
#   $ for i in $(seq 20); do curl -sS -H 'Host: app.example' -H 'X-Canary: never' http://127.0.0.1:8080/; done | sort -u
#   hello from v2 at /
#   hello from v1 at /
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: app
  namespace: examples
spec:
  ingressClassName: holdfast
  rules:
  - host: app.example
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service:
            name: hello
            port:
              number: 80
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: app-canary
  namespace: examples
  annotations:
    nginx.ingress.kubernetes.io/canary: "true"
    nginx.ingress.kubernetes.io/canary-weight: "20"
    nginx.ingress.kubernetes.io/canary-by-header: X-Canary
spec:
  ingressClassName: holdfast
  rules:
  - host: app.example
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service:
            name: hello-v2
            port:
              number: 80
