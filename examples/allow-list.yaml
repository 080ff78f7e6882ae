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
