# An Ingress is closed unless its proxy-ssl annotations can be enforced. Only its own requests use its client certificate.
kind: Secret
metadata: {namespace: a, name: client, labels: {certificate: client}}
---
kind: Secret
metadata: {namespace: b, name: client, labels: {certificate: client}}
---
kind: Secret
metadata: {namespace: a, name: ca, labels: {ca: root}}
---
kind: Secret
metadata: {namespace: a, name: intermediate, labels: {ca: intermediate}}
---
kind: Secret
metadata: {namespace: a, name: broken, labels: {ca: root}}
stringData: {tls.crt: x}
---
kind: Secret
metadata: {namespace: a, name: empty, labels: {}}
---
kind: Service
metadata: {namespace: a, name: next}
spec: {ports: [{port: 80}]}
---
kind: Service
metadata: {namespace: a, name: tls}
spec: {ports: [{port: 80, appProtocol: https}]}
---
kind: Case
name: enforced
---
kind: Ingress
metadata:
  namespace: a
  name: mutual
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: a/client
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'on'
    nginx.ingress.kubernetes.io/proxy-ssl-name: web.internal
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /mutual}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: other
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /other}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: grpc
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: GRPCS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: client
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /grpc}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: only-ca
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: ca
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'on'
    nginx.ingress.kubernetes.io/proxy-ssl-name: web.internal
    nginx.ingress.kubernetes.io/proxy-ssl-verify-depth: '2'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /only-ca}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: by-port
  annotations:
    nginx.ingress.kubernetes.io/proxy-ssl-secret: a/client
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'on'
    nginx.ingress.kubernetes.io/proxy-ssl-name: web.internal
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /by-port, backend: {service: {name: tls, port: {number: 80}}}}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: no-service
  annotations:
    nginx.ingress.kubernetes.io/proxy-ssl-secret: a/client
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'on'
    nginx.ingress.kubernetes.io/proxy-ssl-name: web.internal
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /no-service, backend: {service: {name: absent, port: {number: 80}}}}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: plain
  annotations:
    nginx.ingress.kubernetes.io/proxy-ssl-secret: a/client
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /plain}]}}
---
kind: Case
name: not enforceable
---
kind: Ingress
metadata:
  namespace: a
  name: no-secret
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'on'
    nginx.ingress.kubernetes.io/proxy-ssl-name: web.internal
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /no-secret}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: no-name
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: a/client
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'on'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /no-name}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: bad-name
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: a/client
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'on'
    nginx.ingress.kubernetes.io/proxy-ssl-name: 'a) verify none'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /bad-name}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: no-tls
  annotations:
    nginx.ingress.kubernetes.io/proxy-ssl-secret: a/client
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'on'
    nginx.ingress.kubernetes.io/proxy-ssl-name: web.internal
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /no-tls}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: foreign
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: b/client
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /foreign}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: absent
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: absent
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /absent}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: broken
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: broken
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /broken}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: empty
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: empty
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /empty}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: no-root
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: intermediate
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'on'
    nginx.ingress.kubernetes.io/proxy-ssl-name: web.internal
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /no-root}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: boolean
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: a/client
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'true'
    nginx.ingress.kubernetes.io/proxy-ssl-name: web.internal
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /boolean}]}}
---
kind: Case
name: invalid names close nothing without verification
---
kind: Ingress
metadata:
  namespace: a
  name: site
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-name: $proxy_host
    nginx.ingress.kubernetes.io/proxy-ssl-server-name: 'true'
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'false'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: directives
---
kind: Ingress
metadata:
  namespace: a
  name: grpc
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: GRPCS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: client
    nginx.ingress.kubernetes.io/configuration-snippet: 'grpc_ssl_verify on; grpc_ssl_name web.internal;'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /grpc}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: contradiction
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'on'
    nginx.ingress.kubernetes.io/configuration-snippet: 'grpc_ssl_verify off;'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /contradiction}]}}
---
kind: Case
name: the annotations of a Service
---
kind: Service
metadata: {namespace: a, name: next, annotations: {nginx.ingress.kubernetes.io/proxy-ssl-verify: 'on'}}
spec: {ports: [{port: 80}]}
---
kind: Service
metadata: {namespace: a, name: tls, annotations: {nginx.ingress.kubernetes.io/proxy-ssl-verify: 'off', nginx.ingress.kubernetes.io/proxy-ssl-name: web.internal}}
spec: {ports: [{port: 80}]}
---
kind: Ingress
metadata:
  namespace: a
  name: verifies
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /on, backend: {service: {name: next, port: {number: 80}}}}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: open
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /off, backend: {service: {name: tls, port: {number: 80}}}}]}}
---
kind: Case
name: a canary has the settings of its main Ingress
---
kind: Ingress
metadata:
  namespace: a
  name: main
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: a/client
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'on'
    nginx.ingress.kubernetes.io/proxy-ssl-name: web.internal
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-weight: '10'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /, backend: {service: {name: next, port: {number: 80}}}}]}}
---
kind: Case
name: a canary cannot add a certificate
---
kind: Ingress
metadata:
  namespace: a
  name: main
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-weight: '10'
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: a/client
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'on'
    nginx.ingress.kubernetes.io/proxy-ssl-name: web.internal
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /, backend: {service: {name: next, port: {number: 80}}}}]}}
---
kind: Case
name: a canary without TLS
---
kind: Ingress
metadata:
  namespace: a
  name: main
  annotations:
    nginx.ingress.kubernetes.io/proxy-ssl-secret: a/client
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'on'
    nginx.ingress.kubernetes.io/proxy-ssl-name: web.internal
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /, backend: {service: {name: tls, port: {number: 80}}}}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: canary
  annotations:
    nginx.ingress.kubernetes.io/canary: 'true'
    nginx.ingress.kubernetes.io/canary-weight: '10'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /, backend: {service: {name: next, port: {number: 80}}}}]}}
---
kind: Case
name: a held edit adds verification
---
kind: Ingress
metadata:
  namespace: a
  name: site
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: site
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: a/client
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'on'
    nginx.ingress.kubernetes.io/proxy-ssl-name: web.internal
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a held edit replaces the CA
---
kind: Ingress
metadata:
  namespace: a
  name: site
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: a/client
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'on'
    nginx.ingress.kubernetes.io/proxy-ssl-name: web.internal
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Secret
metadata: {namespace: a, name: client, labels: {certificate: client, state: held}}
---
kind: Case
name: verification needs decryption
---
kind: Options
tenants: {passthroughNamespaces: [a]}
---
kind: Ingress
metadata:
  namespace: a
  name: site
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
    nginx.ingress.kubernetes.io/proxy-ssl-secret: client
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'on'
    nginx.ingress.kubernetes.io/proxy-ssl-name: web.internal
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: locked verification
---
kind: Options
defaults: {annotations: {proxy-ssl-verify: 'on'}, locked: [proxy-ssl-verify]}
---
kind: Ingress
metadata:
  namespace: a
  name: opts-out
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: a/client
    nginx.ingress.kubernetes.io/proxy-ssl-name: web.internal
    nginx.ingress.kubernetes.io/proxy-ssl-verify: 'off'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /opts-out}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: plain
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /plain}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: solver
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /.well-known/acme-challenge/token}]}}
