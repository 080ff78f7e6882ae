# A connection gets the source lists and limits of the path /. Any other protection of its host or its Service terminates TLS.
kind: Options
tenants: {passthroughNamespaces: [a]}
---
kind: Service
metadata: {namespace: a, name: other}
spec: {ports: [{port: 80}]}
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: its own allow list and limit
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
    nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8
    nginx.ingress.kubernetes.io/limit-connections: '5'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: the same allow list on another path
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
    nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /admin}]}}
---
kind: Case
name: an allow list on another path
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /admin, backend: {service: {name: other, port: {number: 80}}}}]}}
---
kind: Case
name: a rate limit on another path
---
kind: Ingress
metadata:
  namespace: a
  name: login
  annotations:
    nginx.ingress.kubernetes.io/limit-rps: '5'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /login, backend: {service: {name: other, port: {number: 80}}}}]}}
---
kind: Case
name: its own authentication
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
    nginx.ingress.kubernetes.io/auth-url: 'http://other.a.svc/'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a snippet refuses a path
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
    nginx.ingress.kubernetes.io/server-snippet: 'location /admin { deny all; }'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a closed path
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/modsecurity-snippet: x
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /admin, backend: {service: {name: other, port: {number: 80}}}}]}}
---
kind: Case
name: a held protection
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /admin, backend: {service: {name: other, port: {number: 80}}}}]}}
---
kind: Case
name: its own edit waits
---
kind: Ingress
metadata:
  namespace: a
  name: db
  labels: {state: waiting}
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
    nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: its own edit is held
---
kind: Ingress
metadata:
  namespace: a
  name: db
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
    nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: an ACME challenge
---
kind: Ingress
metadata:
  namespace: a
  name: solver
  annotations:
    nginx.ingress.kubernetes.io/whitelist-source-range: '0.0.0.0/0,::/0'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /.well-known/acme-challenge/token, backend: {service: {name: other, port: {number: 80}}}}]}}
---
kind: Case
name: another host protects the Service
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /}]}}
---
kind: Case
name: another host awaits its password
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/auth-type: basic
    nginx.ingress.kubernetes.io/auth-secret: absent
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a snippet of another host refuses a path
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: rules
  annotations:
    nginx.ingress.kubernetes.io/server-snippet: 'location /admin { deny all; }'
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /x, backend: {service: {name: other, port: {number: 80}}}}]}}
---
kind: Case
name: another host protects another Service
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /, backend: {service: {name: other, port: {number: 80}}}}]}}
---
kind: Case
name: another namespace protects its own paths
---
kind: Ingress
metadata:
  namespace: b
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /admin}]}}
---
kind: Case
name: an allow list behind a trusted proxy
---
kind: Options
tenants: {passthroughNamespaces: [a]}
listeners: {trustedProxies: [10.0.0.1]}
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
    nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a locked default allow list
---
kind: Options
tenants: {passthroughNamespaces: [a]}
defaults: {annotations: {allowlist-source-range: 10.0.0.0/8}, locked: [allowlist-source-range]}
---
kind: Case
name: default authentication
---
kind: Options
tenants: {passthroughNamespaces: [a]}
defaults: {annotations: {auth-url: 'https://login.example/'}}
---
kind: Case
name: exempt from default authentication
---
kind: Options
tenants: {passthroughNamespaces: [a]}
defaults: {annotations: {auth-url: 'https://login.example/'}, exemptPaths: [x.example/]}
---
kind: Case
name: a default for requests
---
kind: Options
tenants: {passthroughNamespaces: [a]}
defaults: {annotations: {proxy-body-size: 1m}}
---
kind: Case
name: a locked default for requests
---
kind: Options
tenants: {passthroughNamespaces: [a]}
defaults: {annotations: {backend-protocol: HTTP}, locked: [backend-protocol]}
---
kind: Case
name: maintenance
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
    nginx.ingress.kubernetes.io/server-snippet: 'return 503 "Back at 18:00";'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a snippet refuses a method
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
    nginx.ingress.kubernetes.io/configuration-snippet: 'limit_except GET { deny all; }'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a snippet of another host refuses clients
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: rules
  annotations:
    nginx.ingress.kubernetes.io/server-snippet: 'allow 10.0.0.0/8; deny all;'
spec:
  rules:
  - {host: y.example, http: {paths: [{path: /x, backend: {service: {name: other, port: {number: 80}}}}]}}
