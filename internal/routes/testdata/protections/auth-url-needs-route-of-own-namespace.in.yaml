# An auth-url with a host of the fleet goes to the Service of the namespace's own open route for that path. Without such a
# route, the protected Ingress is closed.
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://$host/oauth2/auth'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: an open route
---
kind: Ingress
metadata: {namespace: a, name: login}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /oauth2}]}}
---
kind: Case
name: only one of two hosts has the route
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://$host/oauth2/auth'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
  - {host: y.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: login}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /oauth2}]}}
---
kind: Case
name: the route is another namespace's
---
kind: Ingress
metadata: {namespace: b, name: login}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /oauth2}]}}
---
kind: Case
name: the route is held
---
kind: Ingress
metadata: {namespace: a, name: login, labels: {state: held}}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /oauth2}]}}
---
kind: Case
name: the route requires authentication itself
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://$host/oauth2/auth'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /oauth2}]}}
---
kind: Case
name: the route for / does not count on the same host
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://$host/oauth2/auth'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /admin}]}}
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: the route for / counts on another host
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
  - {host: y.example, http: {paths: [{path: /}]}}
---
kind: Case
name: the URL has another port
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://y.example:9000/check'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: login}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /}]}}
