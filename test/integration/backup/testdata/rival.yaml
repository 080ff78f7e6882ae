# This namespace names a host of the namespace web, and precedes it in an alphabetical restore.
apiVersion: v1
kind: Namespace
metadata: {name: a-rival}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: rival, namespace: a-rival}
spec:
  ingressClassName: holdfast
  rules:
  - host: shop.example
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service: {name: rival, port: {number: 80}}
