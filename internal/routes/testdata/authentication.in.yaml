# Only a declared challenge is exempt. The server can be a newer Ingress. No key or hash is printed.
kind: Ingress
metadata:
  namespace: a
  name: a
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://$host/oauth2/auth'
spec:
  rules:
  - host: 'x.example'
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
      - {path: '/.well-known/acme-challenge', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
      - {path: '/.well-known/acme-challenge/token', pathType: Exact, backend: {service: {name: web, port: {number: 80}}}}
---
kind: Ingress
metadata:
  namespace: a
  name: login
spec:
  rules:
  - host: 'x.example'
    http:
      paths:
      - {path: '/oauth2', pathType: Prefix, backend: {service: {name: login, port: {number: 80}}}}
---
kind: Ingress
metadata:
  namespace: a
  name: b
  annotations:
    nginx.ingress.kubernetes.io/auth-type: 'basic'
    nginx.ingress.kubernetes.io/auth-secret: 's'
    nginx.ingress.kubernetes.io/auth-tls-secret: 's'
spec:
  tls: [{secretName: s}]
  rules:
  - host: 'y.example'
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
---
kind: Service
metadata: {namespace: a, name: web}
spec: {ports: [{port: 80}]}
---
kind: Service
metadata: {namespace: a, name: login}
spec: {ports: [{port: 80}]}
---
kind: Secret
metadata: {namespace: a, name: s, labels: {certificate: y.example}}
stringData: {auth: 'ann:$apr1$abcdefgh$h9FWgUz3n9YxylKLlR5SQ/'}
