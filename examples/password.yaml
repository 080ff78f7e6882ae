# This Ingress admits only the users in the Secret users, which must be in the same namespace.
#
# To try it, first do the setup in README.md.
#
#   $ kubectl apply -f examples/password.yaml
#   $ kubectl -n examples wait servedroute/staff --for=condition=Served --timeout=2m
#
# Send requests with no password, a wrong password and the right one:
#
#   $ curl -sS -H 'Host: staff.example' http://127.0.0.1:8080/ -o /dev/null -w '%{http_code}\n'
#   $ curl -sS -H 'Host: staff.example' -u ann:wrong http://127.0.0.1:8080/ -o /dev/null -w '%{http_code}\n'
#   $ curl -sS -H 'Host: staff.example' -u ann:change-me http://127.0.0.1:8080/
#   401
#   401
#   hello from v1 at /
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
