# Only a host's owner can ask for client certificates. Its policy never affects the routes of another namespace, with or
# without its Secret.
kind: Options
tenants: {sharedHosts: [shared.example], hostlessNamespaces: [a]}
---
kind: Secret
metadata: {namespace: a, name: ca, labels: {ca: root}}
---
kind: Case
name: another namespace's host
---
kind: Ingress
metadata: {namespace: b, name: owner}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: stranger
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
name: a guest on a shared host
---
kind: Ingress
metadata: {namespace: b, name: owner}
spec:
  rules:
  - {host: shared.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: guest
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: ca
spec:
  rules:
  - {host: shared.example, http: {paths: [{path: /b}]}}
---
kind: Step
name: the Secret is deleted
delete: [Secret a/ca]
---
kind: Case
name: the owner of a shared host
---
kind: Ingress
metadata:
  namespace: a
  name: owner
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: ca
spec:
  rules:
  - {host: shared.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: b, name: guest}
spec:
  rules:
  - {host: shared.example, http: {paths: [{path: /b}]}}
---
kind: Step
name: the Secret is deleted
delete: [Secret a/ca]
---
kind: Case
name: a rule without a host
---
kind: Ingress
metadata: {namespace: a, name: open}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: hostless
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: ca
spec:
  rules:
  - {http: {paths: [{path: /b}]}}
---
kind: Step
name: the Secret is deleted
delete: [Secret a/ca]
