# ssl-passthrough applies to an unshared host of a listed namespace. The Service of the prefix / gets the connections, or else
# the default backend.
kind: Options
tenants: {passthroughNamespaces: [a]}
---
kind: Service
metadata: {namespace: a, name: other}
spec: {ports: [{port: 80}]}
---
kind: Case
name: a listed namespace
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
spec:
  tls: [{hosts: [x.example], secretName: absent}]
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: another namespace
---
kind: Ingress
metadata:
  namespace: b
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: another namespace names the host
---
kind: Ingress
metadata: {namespace: b, name: site}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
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
name: another namespace annotates the host
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: b
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: an invalid value
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'yes'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: waived
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
    haproxy-haptic.org/ignore-annotations: nginx.ingress.kubernetes.io/ssl-passthrough
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: another Ingress has the root
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /db, backend: {service: {name: other, port: {number: 80}}}}]}}
---
kind: Case
name: a default backend
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: x.example}
---
kind: Case
name: only an exact root
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /, pathType: Exact}]}}
---
kind: Case
name: a redirect
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
    nginx.ingress.kubernetes.io/permanent-redirect: https://y.example
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: gRPC
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
    nginx.ingress.kubernetes.io/backend-protocol: GRPC
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: a wildcard
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
spec:
  rules:
  - {host: '*.x.example', http: {paths: [{path: /}]}}
---
kind: Case
name: a shared host
---
kind: Options
tenants: {passthroughNamespaces: [a], sharedHosts: [x.example]}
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
name: no host
---
kind: Options
tenants: {passthroughNamespaces: [a], hostlessNamespaces: [a]}
---
kind: Ingress
metadata:
  namespace: a
  name: db
  annotations:
    nginx.ingress.kubernetes.io/ssl-passthrough: 'true'
spec:
  rules:
  - {http: {paths: [{path: /}]}}
