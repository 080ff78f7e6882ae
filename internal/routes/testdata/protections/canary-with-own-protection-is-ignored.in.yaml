# Only the protections of the main Ingress apply. A canary may omit or copy them, but gets no requests if it has others.
kind: Service
metadata: {namespace: a, name: next}
spec: {ports: [{port: 80}]}
---
kind: Ingress
metadata:
  namespace: a
  name: main
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8, 192.0.2.1'
    nginx.ingress.kubernetes.io/auth-url: 'http://web/check'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Case
name: it omits them
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-by-header: 'X-Try'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api, backend: {service: {name: next, port: {number: 80}}}}]}}
---
kind: Case
name: it copies them
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-by-header: 'X-Try'
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8, 192.0.2.1'
    nginx.ingress.kubernetes.io/auth-url: 'http://web/check'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api, backend: {service: {name: next, port: {number: 80}}}}]}}
---
kind: Case
name: it spells one differently
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-by-header: 'X-Try'
    nginx.ingress.kubernetes.io/whitelist-source-range: '192.0.2.1/32,10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api, backend: {service: {name: next, port: {number: 80}}}}]}}
---
kind: Case
name: another allow list
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-by-header: 'X-Try'
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api, backend: {service: {name: next, port: {number: 80}}}}]}}
---
kind: Case
name: a deny list in a snippet
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-by-header: 'X-Try'
    nginx.ingress.kubernetes.io/configuration-snippet: 'deny 10.0.0.1;'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api, backend: {service: {name: next, port: {number: 80}}}}]}}
---
kind: Case
name: another authentication server
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-by-header: 'X-Try'
    nginx.ingress.kubernetes.io/auth-url: 'http://web/staff'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api, backend: {service: {name: next, port: {number: 80}}}}]}}
---
kind: Case
name: a password
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-by-header: 'X-Try'
    nginx.ingress.kubernetes.io/auth-type: 'basic'
    nginx.ingress.kubernetes.io/auth-secret: 'staff'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api, backend: {service: {name: next, port: {number: 80}}}}]}}
---
kind: Case
name: client certificates
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-by-header: 'X-Try'
    nginx.ingress.kubernetes.io/auth-tls-secret: 'ca'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api, backend: {service: {name: next, port: {number: 80}}}}]}}
---
kind: Case
name: an invalid source list
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-by-header: 'X-Try'
    nginx.ingress.kubernetes.io/allowlist-source-range: 'office'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api, backend: {service: {name: next, port: {number: 80}}}}]}}
---
kind: Case
name: a held edit adds one
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-by-header: 'X-Try'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api, backend: {service: {name: next, port: {number: 80}}}}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-by-header: 'X-Try'
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api, backend: {service: {name: next, port: {number: 80}}}}]}}
---
kind: Case
name: the main Ingress has an alternative
---
kind: Ingress
metadata:
  namespace: a
  name: main
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
    nginx.ingress.kubernetes.io/auth-url: 'http://web/check'
    nginx.ingress.kubernetes.io/satisfy: 'any'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-by-header: 'X-Try'
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api, backend: {service: {name: next, port: {number: 80}}}}]}}
---
kind: Case
name: it copies the alternatives
---
kind: Ingress
metadata:
  namespace: a
  name: main
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
    nginx.ingress.kubernetes.io/auth-url: 'http://web/check'
    nginx.ingress.kubernetes.io/satisfy: 'any'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-by-header: 'X-Try'
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
    nginx.ingress.kubernetes.io/auth-url: 'http://web/check'
    nginx.ingress.kubernetes.io/satisfy: 'any'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /api, backend: {service: {name: next, port: {number: 80}}}}]}}
