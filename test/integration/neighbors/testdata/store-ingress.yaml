apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: storefront
  namespace: web
  annotations:
    nginx.ingress.kubernetes.io/affinity: cookie
spec:
  ingressClassName: holdfast
  tls:
  - {hosts: [store.example], secretName: web-tls}
  rules:
  - host: store.example
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service: {name: store, port: {number: 80}}
