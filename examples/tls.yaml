apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: secure
  namespace: examples
spec:
  ingressClassName: holdfast
  tls:
  - hosts: [secure.example]
    secretName: secure-tls
  rules:
  - host: secure.example
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service:
            name: hello
            port:
              number: 80
