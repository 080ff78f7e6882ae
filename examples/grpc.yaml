# gRPC needs HTTP/2. The proxies always accept it from clients, and this annotation makes them use it toward the pods
# too.
#
# To try it, first do the setup in README.md.
#
#   $ kubectl apply -f examples/grpc.yaml
#   $ kubectl -n examples wait servedroute/grpc --for=condition=Served --timeout=2m
#
# Make a call with curl. Five zero bytes are an empty gRPC message:
#
#   $ head -c 5 /dev/zero | curl -sS -i --http2-prior-knowledge -H 'Host: grpc.example' -H 'Content-Type: application/grpc' --data-binary @- http://127.0.0.1:8080/example.Greeter/ListGreetings | grep -E '^(HTTP|content-type|grpc)'
#   HTTP/2 200
#   content-type: application/grpc
#   grpc-status: 0
#
# The gRPC status 0 means OK. The sample server ends every call that way, and sends no messages.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: grpc
  namespace: examples
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: GRPC
spec:
  ingressClassName: holdfast
  rules:
  - host: grpc.example
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service:
            name: greeter
            port:
              number: 80
