# A host has one policy for client certificates. The older Ingress sets it, and a newer one with another policy is closed.
kind: Secret
metadata: {namespace: a, name: ca, labels: {ca: root}}
---
kind: Step
name: the policies differ
---
kind: Ingress
metadata:
  namespace: a
  name: older
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: ca
    nginx.ingress.kubernetes.io/auth-tls-verify-client: optional
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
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
kind: Step
name: the Secret is deleted
delete: [Secret a/ca]
