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
