# A namespace can use four values of auth-tls-verify-depth with one CA, whatever other namespaces use. Only the Ingress
# with the fifth value is closed.
kind: Options
tenants: {sharedClientCAs: [a/ca]}
---
kind: Secret
metadata: {namespace: a, name: ca, labels: {ca: root}}
---
kind: Ingress
metadata:
  namespace: a
  name: a
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: a/ca
    nginx.ingress.kubernetes.io/auth-tls-verify-depth: '1'
spec:
  rules:
  - {host: a.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: b
  name: b
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: a/ca
    nginx.ingress.kubernetes.io/auth-tls-verify-depth: '1'
spec:
  rules:
  - {host: b.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: b
  name: c
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: a/ca
    nginx.ingress.kubernetes.io/auth-tls-verify-depth: '2'
spec:
  rules:
  - {host: c.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: b
  name: d
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: a/ca
    nginx.ingress.kubernetes.io/auth-tls-verify-depth: '3'
spec:
  rules:
  - {host: d.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: b
  name: e
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: a/ca
    nginx.ingress.kubernetes.io/auth-tls-verify-depth: '4'
spec:
  rules:
  - {host: e.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: b
  name: f
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: a/ca
    nginx.ingress.kubernetes.io/auth-tls-verify-depth: '5'
spec:
  rules:
  - {host: f.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: b
  name: g
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: a/ca
    nginx.ingress.kubernetes.io/auth-tls-verify-depth: '4'
spec:
  rules:
  - {host: g.example, http: {paths: [{path: /}]}}
