# A canary Ingress only splits the paths of a main Ingress in its namespace. It gets no host and no path of its own, even
# if it is older.
kind: Ingress
metadata: {namespace: a, name: main}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: an older canary
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  creationTimestamp: '2020-01-01T00:00:00Z'
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-weight: '0'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: another spelling of true
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  creationTimestamp: '2020-01-01T00:00:00Z'
  annotations:
    nginx.ingress.kubernetes.io/canary: 'True'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: other paths
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/use-regex: 'true'
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - host: x.example
    http:
      paths:
      - {path: /, pathType: Exact}
      - {path: /api}
      - {path: '/(a|b)', pathType: ImplementationSpecific}
---
kind: Case
name: annotations for the whole host
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  creationTimestamp: '2020-01-01T00:00:00Z'
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/auth-tls-secret: x
    nginx.ingress.kubernetes.io/server-snippet: x
spec:
  tls: [{secretName: s}]
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a waiver for the annotation
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  creationTimestamp: '2020-01-01T00:00:00Z'
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    haproxy-haptic.org/ignore-annotations: nginx.ingress.kubernetes.io/canary
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Case
name: another namespace
---
kind: Ingress
metadata:
  namespace: b
  name: canary
  creationTimestamp: '2020-01-01T00:00:00Z'
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a held canary
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  labels: {state: held}
  creationTimestamp: '2020-01-01T00:00:00Z'
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: an Ingress that is no canary gets its path
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  creationTimestamp: '2020-01-01T00:00:00Z'
  annotations:
    nginx.ingress.kubernetes.io/canary: 'false'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
