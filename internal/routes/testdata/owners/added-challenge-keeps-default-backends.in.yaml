# cert-manager appends a rule if the Ingress that it edits lacks the host. No other request changes its route.
kind: Options
tenants: {hostlessNamespaces: [h]}
---
kind: Case
name: an Ingress without rules
---
kind: Secret
metadata: {namespace: h, name: tls, labels: {certificate: e.test}}
type: kubernetes.io/tls
---
kind: Ingress
metadata: {namespace: h, name: site}
spec:
  tls: [{hosts: [e.test], secretName: tls}]
  defaultBackend: {service: {name: web, port: {number: 80}}}
---
kind: Step
name: it keeps its default backend and its certificate
---
kind: Ingress
metadata: {namespace: h, name: site}
spec:
  tls: [{hosts: [e.test], secretName: tls}]
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: e.test, http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: Case
name: a default backend for one host
---
kind: Ingress
metadata: {namespace: h, name: site}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: e.test}
---
kind: Step
name: it gets no other host
---
kind: Ingress
metadata: {namespace: h, name: site}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: e.test, http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: Case
name: another Ingress redirects the host
---
kind: Ingress
metadata: {namespace: t, name: site}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: e.test, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: t, name: old, annotations: {nginx.ingress.kubernetes.io/permanent-redirect: 'https://e.test'}}
spec:
  rules:
  - {host: old.test}
---
kind: Step
name: the redirect stays
---
kind: Ingress
metadata: {namespace: t, name: site}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: e.test, http: {paths: [{path: /}]}}
  - {host: old.test, http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
