# A newer Ingress takes no path if that would lift a default protection, or if the path is another namespace's.
kind: Options
defaults: {annotations: {denylist-source-range: 192.0.2.0/24}}
tenants: {sharedHosts: [x.example]}
---
kind: Ingress
metadata: {namespace: a, name: older}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Case
name: it adds to the default
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Case
name: it replaces the default
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  annotations:
    nginx.ingress.kubernetes.io/denylist-source-range: '192.0.2.1'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Case
name: it is in another namespace
---
kind: Ingress
metadata:
  namespace: b
  name: newer
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
