# freeze.sh deploys this Ingress while no checkpoint can be created, so that only a delta has it.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: delta
  namespace: blog
spec:
  ingressClassName: holdfast
  rules:
  - host: delta.example
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
