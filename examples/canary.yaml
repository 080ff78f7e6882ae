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
