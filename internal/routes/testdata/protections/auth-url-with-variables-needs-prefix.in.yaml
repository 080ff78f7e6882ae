# If a variable extends the path of an auth-url, a prefix must cover the text before the variable. Otherwise the protected
# Ingress is closed.
kind: Case
name: an Exact path does not cover $request_uri
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://$host/auth$request_uri'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /auth, pathType: Exact}]}}
---
kind: Step
name: a prefix that would cover it is held
---
kind: Ingress
metadata: {namespace: a, name: login, labels: {state: held}}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /auth}]}}
---
kind: Case
name: an Exact path with a final slash does not cover it either
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://$host/auth/$request_uri'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /auth/, pathType: Exact}]}}
---
kind: Case
name: a prefix covers it, and a longer one is ignored
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://$host/auth${request_uri}'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: login}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /auth}]}}
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /auth/static}]}}
---
kind: Case
name: the prefix / of another host covers it
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://y.example$request_uri'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: login}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a query does not extend the path
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://$host/auth$is_args$args'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: login}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /auth, pathType: Exact}]}}
---
kind: Case
name: $host extends the last segment
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://$host/auth$host'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /auth}]}}
---
kind: Case
name: $host is a segment of its own
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://$host/auth/$host'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: login}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /auth}]}}
---
kind: Case
name: another route could match that segment
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://$host/auth/$host'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /auth}]}}
---
kind: Ingress
metadata: {namespace: a, name: login}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /auth/x.example}]}}
