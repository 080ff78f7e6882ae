# If one Ingress asks for client certificates, all routes of its namespace on that host verify them. They are closed while
# the Secret is missing.
kind: Secret
metadata: {namespace: a, name: ca, labels: {ca: root}}
---
kind: Case
name: only the newer Ingress asks
---
kind: Ingress
metadata: {namespace: a, name: older}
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
---
kind: Case
name: both have the same policy
---
kind: Ingress
metadata:
  namespace: a
  name: older
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: ca
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: a/ca
    nginx.ingress.kubernetes.io/auth-tls-verify-depth: '1'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /b}]}}
---
kind: Step
name: the Secret is deleted
delete: [Secret a/ca]
---
kind: Case
name: the older one turns verification off
---
kind: Ingress
metadata:
  namespace: a
  name: older
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: ca
    nginx.ingress.kubernetes.io/auth-tls-verify-client: 'off'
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
---
kind: Case
name: the Ingress that asks is closed for another reason
---
kind: Ingress
metadata: {namespace: a, name: older}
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
    nginx.ingress.kubernetes.io/allowlist-source-range: x
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /b}]}}
---
kind: Step
name: the Secret is deleted
delete: [Secret a/ca]
---
kind: Case
name: a held edit keeps the policy
---
kind: Ingress
metadata: {namespace: a, name: older}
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
kind: Step
name: the Secret is deleted
delete: [Secret a/ca]
