apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: rewrite
  namespace: examples
  annotations:
    nginx.ingress.kubernetes.io/use-regex: "true"
    # $2 is the second group of the path below.
    nginx.ingress.kubernetes.io/rewrite-target: /$2
spec:
  ingressClassName: holdfast
  rules:
  - host: rewrite.example
    http:
      paths:
      - path: /api(/|$)(.*)
        pathType: ImplementationSpecific
        backend:
          service:
            name: hello
            port:
              number: 80
