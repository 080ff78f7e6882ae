# A rule that has only challenges is a site if, and only if, its Ingress had that rule without paths before.
kind: Options
tenants: {sharedHosts: [shared.test], hostOwners: {shared.test: t}, hostlessNamespaces: [t]}
---
kind: Secret
metadata: {namespace: t, name: tls, labels: {certificate: e.test}}
type: kubernetes.io/tls
---
kind: Ingress
metadata: {namespace: t, name: app}
spec:
  rules:
  - {host: e.test, http: {paths: [{path: /}]}}
---
kind: Case
name: a server-snippet for another host
---
kind: Ingress
metadata: {namespace: t, name: site, annotations: {nginx.ingress.kubernetes.io/server-snippet: 'location /admin { deny all; }'}}
spec:
  rules:
  - {host: other.test, http: {paths: [{path: /}]}}
---
kind: Step
name: the added rule gets no snippet
---
kind: Ingress
metadata: {namespace: t, name: site, annotations: {nginx.ingress.kubernetes.io/server-snippet: 'location /admin { deny all; }'}}
spec:
  rules:
  - {host: other.test, http: {paths: [{path: /}]}}
  - {host: e.test, http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: Step
name: nor in the next decision
---
kind: Step
name: a shared host does not close the Ingress
---
kind: Ingress
metadata: {namespace: t, name: site, annotations: {nginx.ingress.kubernetes.io/server-snippet: 'location /admin { deny all; }'}}
spec:
  rules:
  - {host: other.test, http: {paths: [{path: /}]}}
  - {host: shared.test, http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: Case
name: client certificates for another host
---
kind: Ingress
metadata: {namespace: t, name: site, annotations: {nginx.ingress.kubernetes.io/auth-tls-secret: t/tls, nginx.ingress.kubernetes.io/auth-tls-verify-client: 'on'}}
spec:
  tls: [{secretName: tls}]
  rules:
  - {host: other.test, http: {paths: [{path: /}]}}
---
kind: Step
name: the added rule gets neither them nor the certificate
---
kind: Ingress
metadata: {namespace: t, name: site, annotations: {nginx.ingress.kubernetes.io/auth-tls-secret: t/tls, nginx.ingress.kubernetes.io/auth-tls-verify-client: 'on'}}
spec:
  tls: [{secretName: tls}]
  rules:
  - {host: other.test, http: {paths: [{path: /}]}}
  - {host: e.test, http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: Case
name: a rule only supplies a certificate
---
kind: Ingress
metadata: {namespace: t, name: site}
spec:
  tls: [{hosts: [e.test], secretName: tls}]
  rules:
  - {host: e.test}
---
kind: Step
name: it keeps doing so
---
kind: Ingress
metadata: {namespace: t, name: site}
spec:
  tls: [{hosts: [e.test], secretName: tls}]
  rules:
  - {host: e.test, http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: Step
name: also in the next decision
---
kind: Step
name: but not after it was deleted
delete: [Ingress t/site]
---
kind: Step
name: and comes back as a solver
---
kind: Ingress
metadata: {namespace: t, name: site}
spec:
  tls: [{hosts: [e.test], secretName: tls}]
  rules:
  - {host: e.test, http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: Case
name: a held rule closes the host
---
kind: Ingress
metadata: {namespace: t, name: site, labels: {state: held}, annotations: {nginx.ingress.kubernetes.io/auth-tls-secret: t/tls, nginx.ingress.kubernetes.io/auth-tls-verify-client: 'on'}}
spec:
  tls: [{hosts: [e.test], secretName: tls}]
  rules:
  - {host: e.test}
---
kind: Step
name: a challenge does not open it
---
kind: Ingress
metadata: {namespace: t, name: site, labels: {state: held}, annotations: {nginx.ingress.kubernetes.io/auth-tls-secret: t/tls, nginx.ingress.kubernetes.io/auth-tls-verify-client: 'on'}}
spec:
  tls: [{hosts: [e.test], secretName: tls}]
  rules:
  - {host: e.test, http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: Case
name: a snippet cannot be enforced on a shared host
---
kind: Ingress
metadata: {namespace: t, name: site, annotations: {nginx.ingress.kubernetes.io/server-snippet: 'location /admin { deny all; }'}}
spec:
  rules:
  - {host: other.test, http: {paths: [{path: /}]}}
  - {host: shared.test}
---
kind: Step
name: a challenge does not open its Ingress
---
kind: Ingress
metadata: {namespace: t, name: site, annotations: {nginx.ingress.kubernetes.io/server-snippet: 'location /admin { deny all; }'}}
spec:
  rules:
  - {host: other.test, http: {paths: [{path: /}]}}
  - {host: shared.test, http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
---
kind: Case
name: a snippet cannot be enforced on all hosts
---
kind: Ingress
metadata: {namespace: t, name: site, annotations: {nginx.ingress.kubernetes.io/server-snippet: 'location /admin { deny all; }'}}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
---
kind: Step
name: a challenge does not open its default backend
---
kind: Ingress
metadata: {namespace: t, name: site, annotations: {nginx.ingress.kubernetes.io/server-snippet: 'location /admin { deny all; }'}}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: e.test, http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}
