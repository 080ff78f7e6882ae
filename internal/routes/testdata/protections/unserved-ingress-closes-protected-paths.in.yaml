# A held or waiting Ingress closes its protected paths, so that the open route for / does not serve them meanwhile.
kind: Ingress
metadata: {namespace: a, name: open}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: held
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /admin}]}}
---
kind: Case
name: waiting
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  labels: {state: waiting}
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /admin}]}}
---
kind: Case
name: held without a protection
---
kind: Ingress
metadata: {namespace: a, name: admin, labels: {state: held}}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /admin}]}}
---
kind: Case
name: a held edit turns a canary into a protected Ingress
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /admin}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /admin}]}}
