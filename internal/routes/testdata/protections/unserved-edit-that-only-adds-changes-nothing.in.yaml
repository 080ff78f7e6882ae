# A held or waiting edit that only adds or widens paths leaves the served revision working. It gets no routes, and does
# not affect the hosts of b.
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
  - {host: '*.y.example', http: {paths: [{path: /}]}}
---
kind: Case
name: new paths and hosts (held)
---
kind: Ingress
metadata:
  namespace: a
  name: site
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/proxy-read-timeout: '5'
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: x.example, http: {paths: [{path: /a, pathType: ImplementationSpecific}, {path: /b}, {path: /c}]}}
  - {host: y.example, http: {paths: [{path: /}]}}
  - {host: z.y.example, http: {paths: [{path: /}]}}
---
kind: Case
name: new paths and hosts (waiting)
---
kind: Ingress
metadata:
  namespace: a
  name: site
  labels: {state: waiting}
  annotations:
    nginx.ingress.kubernetes.io/proxy-read-timeout: '5'
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: x.example, http: {paths: [{path: /a, pathType: ImplementationSpecific}, {path: /b}, {path: /c}]}}
  - {host: y.example, http: {paths: [{path: /}]}}
  - {host: z.y.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a path is widened (held)
---
kind: Ingress
metadata: {namespace: a, name: site, labels: {state: held}}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - host: x.example
    http:
      paths:
      - {path: /a, pathType: ImplementationSpecific}
      - {path: /b, pathType: ImplementationSpecific}
---
kind: Case
name: a path is widened (waiting)
---
kind: Ingress
metadata: {namespace: a, name: site, labels: {state: waiting}}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - host: x.example
    http:
      paths:
      - {path: /a, pathType: ImplementationSpecific}
      - {path: /b, pathType: ImplementationSpecific}
