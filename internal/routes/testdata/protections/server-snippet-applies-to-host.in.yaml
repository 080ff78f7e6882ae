# A server-snippet applies to the whole host. If it restricts access or cannot be enforced, it closes the routes of the
# namespace's other Ingresses too.
kind: Ingress
metadata: {namespace: a, name: open}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a response header closes nothing
---
kind: Ingress
metadata:
  namespace: a
  name: snippet
  annotations:
    nginx.ingress.kubernetes.io/server-snippet: 'add_header A b;'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /b}]}}
---
kind: Case
name: a source list
---
kind: Ingress
metadata:
  namespace: a
  name: snippet
  annotations:
    nginx.ingress.kubernetes.io/server-snippet: 'deny all;'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /b}]}}
---
kind: Case
name: a rewrite
---
kind: Ingress
metadata:
  namespace: a
  name: snippet
  annotations:
    nginx.ingress.kubernetes.io/server-snippet: 'rewrite ^ /b break;'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /b}]}}
---
kind: Case
name: a removed request header
---
kind: Ingress
metadata:
  namespace: a
  name: snippet
  annotations:
    nginx.ingress.kubernetes.io/server-snippet: 'more_clear_input_headers X-User;'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /b}]}}
