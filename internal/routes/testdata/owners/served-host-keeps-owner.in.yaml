# A namespace keeps a served host while one of its Ingresses has a rule for exactly that host. The older Ingress in
# staging never gets it.
kind: Step
name: prod serves the host
---
kind: Ingress
metadata: {namespace: prod, name: web}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Step
name: an older Ingress names it
---
kind: Ingress
metadata: {namespace: staging, name: web, creationTimestamp: '2020-01-01T00:00:00Z'}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: the older Ingress is held
delete: [Ingress staging/web]
---
kind: Ingress
metadata: {namespace: staging, name: web, labels: {state: held}, creationTimestamp: '2020-01-01T00:00:00Z'}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: the owner's rule has no paths
---
kind: Ingress
metadata: {namespace: prod, name: web}
spec:
  rules:
  - {host: x.example}
---
kind: Case
name: the owner's Ingress is held
delete: [Ingress prod/web]
---
kind: Ingress
metadata: {namespace: prod, name: web, labels: {state: held}}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: only the owner's held edit names the host
---
kind: Ingress
metadata: {namespace: prod, name: web}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: prod, name: web, labels: {state: held}}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: the host is shared
---
kind: Options
tenants: {sharedHosts: [x.example]}
---
kind: Ingress
metadata: {namespace: prod, name: web}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /a}]}}
---
kind: Case
name: only a canary Ingress is left
---
kind: Ingress
metadata:
  namespace: prod
  name: web
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
