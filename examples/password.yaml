apiVersion: v1
kind: Secret
metadata:
  name: users
  namespace: examples
stringData:
  # The user ann with the password change-me. To print a line of your own, run: echo "USER:$(openssl passwd -6)"
  auth: |
    ann:$2b$10$tBoGNyABXbxUjPzqpLfnG.DnFvSFgdh3ND5APoPM50l6nfu6pTuI6
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: staff
  namespace: examples
  annotations:
    nginx.ingress.kubernetes.io/auth-type: basic
    nginx.ingress.kubernetes.io/auth-secret: users
    nginx.ingress.kubernetes.io/auth-realm: Staff only
spec:
  ingressClassName: holdfast
  rules:
  - host: staff.example
    http:
      paths:
      - path: /
        pathType: Prefix
        backend:
          service:
            name: hello
            port:
              number: 80
