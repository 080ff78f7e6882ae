# An ACME challenge owns no host, and displaces no redirect or wildcard. It adds no certificate or setting of the host.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}
---
kind: Case
name: a name that redirects
---
kind: Ingress
metadata: {namespace: t, name: site, annotations: {nginx.ingress.kubernetes.io/from-to-www-redirect: 'true'}}
spec:
  rules:
  - {host: 'e.test', http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: t, name: solver}
spec:
  rules:
  - {host: 'www.e.test', http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: Case
name: the same, edited in place
---
kind: Ingress
metadata: {namespace: t, name: site, annotations: {nginx.ingress.kubernetes.io/from-to-www-redirect: 'true'}}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: 'e.test', http: {paths: [{path: /}]}}
---
kind: Step
name: cert-manager adds a rule
---
kind: Ingress
metadata: {namespace: t, name: site, annotations: {nginx.ingress.kubernetes.io/from-to-www-redirect: 'true'}}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: 'e.test', http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}, {path: /}]}}
  - {host: 'www.e.test', http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: Case
name: a host of a wildcard
---
kind: Ingress
metadata: {namespace: t, name: site}
spec:
  rules:
  - {host: '*.x.test', http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: t, name: solver}
spec:
  rules:
  - {host: 'a.x.test', http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: HTTPRoute
metadata: {namespace: edge, name: solver}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: ['b.x.test']
  rules:
  - {matches: [{path: {type: Exact, value: /.well-known/acme-challenge/token}}], backendRefs: [{name: web, port: 80}]}
---
kind: Case
name: a solver with the settings of a site
---
kind: Ingress
metadata: {namespace: t, name: site}
spec:
  rules:
  - {host: 'e.test', http: {paths: [{path: /}]}}
---
kind: Secret
metadata: {namespace: t, name: tls, labels: {certificate: e.test}}
type: kubernetes.io/tls
---
kind: Step
name: the solver appears
---
kind: Ingress
metadata: {namespace: t, name: solver, annotations: {nginx.ingress.kubernetes.io/app-root: /app, nginx.ingress.kubernetes.io/from-to-www-redirect: 'true', nginx.ingress.kubernetes.io/server-snippet: 'location /x { deny all; }'}}
spec:
  tls: [{hosts: [e.test], secretName: tls}]
  rules:
  - {host: 'e.test', http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: Case
name: a rule without paths redirects
---
kind: Ingress
metadata: {namespace: t, name: site, annotations: {nginx.ingress.kubernetes.io/permanent-redirect: 'https://new.test'}}
spec:
  rules:
  - {host: 'e.test'}
---
kind: Step
name: it stays a site while it is edited in place
---
kind: Ingress
metadata: {namespace: t, name: site, annotations: {nginx.ingress.kubernetes.io/permanent-redirect: 'https://new.test'}}
spec:
  rules:
  - {host: 'e.test', http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: Case
name: a wildcard has no challenges
---
kind: Ingress
metadata: {namespace: u, name: solver}
spec:
  rules:
  - {host: '*.x.test', http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
