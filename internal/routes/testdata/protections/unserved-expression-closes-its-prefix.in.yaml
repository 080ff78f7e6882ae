# These expressions are not served, because they lack use-regex. If they are protected, their literal start is closed, and
# so are the namespace's routes below it that are not longer than the expression.
kind: Ingress
metadata: {namespace: a, name: open}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: an invalid protection
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/auth-url: x
spec:
  rules:
  - {host: x.example, http: {paths: [{path: '/admin(/|$)(.*)', pathType: ImplementationSpecific}]}}
---
kind: Case
name: a source list
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: '/v[0-9]/admin', pathType: ImplementationSpecific}]}}
---
kind: Case
name: it can match anything
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: '/(admin|metrics)', pathType: ImplementationSpecific}]}}
---
kind: Case
name: it can match below other paths
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: '/a[a-z]+/key', pathType: ImplementationSpecific}]}}
---
kind: Ingress
metadata: {namespace: a, name: other}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /app}, {path: /a/longer/path}, {path: /b}]}}
---
kind: Case
name: without a protection, nothing is closed
---
kind: Ingress
metadata: {namespace: a, name: admin}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: '/(admin|metrics)', pathType: ImplementationSpecific}]}}
