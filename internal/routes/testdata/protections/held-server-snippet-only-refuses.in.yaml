# The refusals in the server-snippet of a held Ingress already apply, but its redirects do not. The snippet of another
# namespace has no effect.
kind: Ingress
metadata: {namespace: a, name: open}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: b
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/server-snippet: 'location /from-b { deny all; } rewrite ^/a /b redirect;'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /b}]}}
---
kind: Ingress
metadata:
  namespace: b
  name: c
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/server-snippet: 'location /from-c { deny all; } rewrite ^/a /b redirect;'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /c}]}}
