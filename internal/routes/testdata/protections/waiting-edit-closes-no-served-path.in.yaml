# An edit that only waits in the queue leaves the served revision working, although it would close it if it were held.
# Only the other spellings of a newly protected path are closed.
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: x.example, http: {paths: [{path: /a, pathType: ImplementationSpecific}, {path: /b}]}}
---
kind: Ingress
metadata: {namespace: b, name: site}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a path is removed
---
kind: Ingress
metadata: {namespace: a, name: site, labels: {state: waiting}}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: x.example, http: {paths: [{path: /a, pathType: ImplementationSpecific}]}}
---
kind: Case
name: the default backend is removed
---
kind: Ingress
metadata: {namespace: a, name: site, labels: {state: waiting}}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /a, pathType: ImplementationSpecific}, {path: /b}]}}
---
kind: Case
name: a string prefix becomes a Prefix
---
kind: Ingress
metadata: {namespace: a, name: site, labels: {state: waiting}}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: x.example, http: {paths: [{path: /a}, {path: /b}]}}
---
kind: Case
name: a Prefix becomes Exact
---
kind: Ingress
metadata: {namespace: a, name: site, labels: {state: waiting}}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: x.example, http: {paths: [{path: /a, pathType: ImplementationSpecific}, {path: /b, pathType: Exact}]}}
---
kind: Case
name: a rate limit is added
---
kind: Ingress
metadata:
  namespace: a
  name: site
  labels: {state: waiting}
  annotations:
    nginx.ingress.kubernetes.io/limit-rps: '1'
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: x.example, http: {paths: [{path: /a, pathType: ImplementationSpecific}, {path: /b}]}}
---
kind: Case
name: client certificates are added
---
kind: Ingress
metadata:
  namespace: a
  name: site
  labels: {state: waiting}
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-secret: ca
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: x.example, http: {paths: [{path: /a, pathType: ImplementationSpecific}, {path: /b}]}}
---
kind: Case
name: the Ingress moves to another class
---
kind: Ingress
metadata:
  namespace: a
  name: site
  labels: {state: waiting}
  annotations:
    kubernetes.io/ingress.class: other
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: x.example, http: {paths: [{path: /a, pathType: ImplementationSpecific}, {path: /b}]}}
