# A newer Ingress takes a path if only it checks the clients of the same Service, even while it is closed.
kind: Service
metadata: {namespace: a, name: other}
spec: {ports: [{port: 80}]}
---
kind: Ingress
metadata: {namespace: a, name: older}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Case
name: a source list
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
name: a missing password Secret
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  annotations:
    nginx.ingress.kubernetes.io/auth-type: 'basic'
    nginx.ingress.kubernetes.io/auth-secret: 'absent'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Case
name: an invalid source list
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: 'office'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Case
name: the source list of another controller
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  annotations:
    haproxy.org/allow-list: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Case
name: an unsupported snippet with a source list
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  annotations:
    nginx.ingress.kubernetes.io/configuration-snippet: 'internal; deny all;'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Case
name: it is held
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Case
name: its edit is held
---
kind: Ingress
metadata: {namespace: a, name: newer}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Case
name: the older one has a rate limit
---
kind: Ingress
metadata:
  namespace: a
  name: older
  annotations:
    nginx.ingress.kubernetes.io/limit-rps: '1'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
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
name: a third Ingress is between them
---
kind: Ingress
metadata: {namespace: a, name: between}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api, backend: {service: {name: other, port: {number: 80}}}}]}}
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
name: not for another Service
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api, backend: {service: {name: other, port: {number: 80}}}}]}}
---
kind: Case
name: not if it is closed for another reason
---
kind: Ingress
metadata:
  namespace: a
  name: newer
  annotations:
    nginx.ingress.kubernetes.io/permanent-redirect: '::'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Case
name: not if both check clients
---
kind: Ingress
metadata:
  namespace: a
  name: older
  annotations:
    nginx.ingress.kubernetes.io/denylist-source-range: '192.0.2.0/24'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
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
name: not if the older one is closed
---
kind: Ingress
metadata:
  namespace: a
  name: older
  annotations:
    nginx.ingress.kubernetes.io/modsecurity-snippet: 'x'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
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
name: not if the older one refuses paths
---
kind: Ingress
metadata:
  namespace: a
  name: older
  annotations:
    nginx.ingress.kubernetes.io/configuration-snippet: 'location /api/keys { deny all; }'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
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
