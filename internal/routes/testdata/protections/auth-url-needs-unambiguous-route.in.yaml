# If a string prefix or an expression could take the path of an auth-url from the route that seems to have it, the
# protected Ingress is closed. A site must never be mistaken for the authentication server.
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://y.example/check.php'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a string prefix could match
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: login}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /check, pathType: ImplementationSpecific}]}}
---
kind: Case
name: a string prefix below another prefix could match
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://y.example/v1/check.php'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /v1}]}}
---
kind: Ingress
metadata: {namespace: a, name: login}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /v1/check, pathType: ImplementationSpecific}]}}
---
kind: Case
name: use-regex turns a Prefix into a string prefix
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: login
  annotations:
    nginx.ingress.kubernetes.io/use-regex: 'true'
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /check}]}}
---
kind: Case
name: an expression on the host turns a Prefix into a string prefix
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://y.example/v1/check.php'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /v1}, {path: '/(x)', pathType: ImplementationSpecific}]}}
---
kind: Ingress
metadata: {namespace: a, name: login}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /v1/check}]}}
---
kind: Case
name: an expression could match
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://y.example/check'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: login}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /}, {path: '/(check)', pathType: ImplementationSpecific}]}}
---
kind: Case
name: a Prefix cannot match, so the route is clear
---
kind: Ingress
metadata: {namespace: a, name: login}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /check}]}}
---
kind: Case
name: a shorter string prefix loses, so the route is clear
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://y.example/check/x'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: login}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /check, pathType: ImplementationSpecific}]}}
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /ch, pathType: ImplementationSpecific}]}}
