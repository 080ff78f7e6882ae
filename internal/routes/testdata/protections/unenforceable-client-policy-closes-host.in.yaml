# If a policy for client certificates is invalid or not served yet, all routes of its namespace on that host are closed.
kind: Secret
metadata: {namespace: a, name: ca, labels: {ca: root}}
---
kind: Ingress
metadata: {namespace: a, name: older}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: no Secret is named
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-verify-client: 'on'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /b}]}}
---
kind: Case
name: a value is invalid
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: ca
    nginx.ingress.kubernetes.io/auth-tls-verify-depth: x
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /b}]}}
---
kind: Case
name: the Secret has no root certificate
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: ca
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /b}]}}
---
kind: Secret
metadata: {namespace: a, name: ca, labels: {ca: intermediate}}
---
kind: Case
name: an edit of the Secret is held
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: ca
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /b}]}}
---
kind: Secret
metadata: {namespace: a, name: ca, labels: {state: held}}
---
kind: Case
name: a held edit adds the policy
---
kind: Ingress
metadata: {namespace: a, name: newer}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /b}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: ca
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /b}]}}
---
kind: Case
name: the Ingress is held
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: ca
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /b}]}}
