# If a held edit adds or changes a protection, the served revision responds with 403, and so does the edit's new path.
kind: Case
name: an allow list is added
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: site
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}, {path: /new}]}}
---
kind: Case
name: an allow list is changed
---
kind: Ingress
metadata:
  namespace: a
  name: site
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: site
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8,192.0.2.1'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}, {path: /new}]}}
---
kind: Case
name: a deny list is added
---
kind: Ingress
metadata:
  namespace: a
  name: site
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: site
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
    nginx.ingress.kubernetes.io/denylist-source-range: '10.0.0.1'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}, {path: /new}]}}
---
kind: Case
name: an invalid protection is added
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: site
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/auth-url: x
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}, {path: /new}]}}
---
kind: Case
name: a waiver is removed
---
kind: Ingress
metadata:
  namespace: a
  name: site
  annotations:
    nginx.ingress.kubernetes.io/auth-url: x
    haproxy-haptic.org/ignore-annotations: nginx.ingress.kubernetes.io/auth-url
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: site
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/auth-url: x
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}, {path: /new}]}}
