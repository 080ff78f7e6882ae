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
