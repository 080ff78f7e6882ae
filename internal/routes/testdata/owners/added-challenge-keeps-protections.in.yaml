# A rule without paths protects a host that another Ingress serves. A challenge in that rule opens nothing.
kind: Secret
metadata: {namespace: t, name: tls, labels: {certificate: e.test}}
type: kubernetes.io/tls
---
kind: Case
name: client certificates
---
kind: Ingress
metadata: {namespace: t, name: holder, annotations: {nginx.ingress.kubernetes.io/auth-tls-secret: t/tls, nginx.ingress.kubernetes.io/auth-tls-verify-client: 'on'}}
spec:
  tls: [{hosts: [e.test], secretName: tls}]
  rules: [{host: 'e.test'}]
---
kind: Ingress
metadata: {namespace: t, name: app}
spec:
  rules: [{host: 'e.test', http: {paths: [{path: /}]}}]
---
kind: Step
name: the rule gains a challenge
---
kind: Ingress
metadata: {namespace: t, name: holder, generation: 2, annotations: {nginx.ingress.kubernetes.io/auth-tls-secret: t/tls, nginx.ingress.kubernetes.io/auth-tls-verify-client: 'on'}}
spec:
  tls: [{hosts: [e.test], secretName: tls}]
  rules: [{host: 'e.test', http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}]
---
kind: Case
name: server snippet
---
kind: Ingress
metadata: {namespace: t, name: holder, annotations: {nginx.ingress.kubernetes.io/server-snippet: 'location /admin { deny all; }'}}
spec:
  tls: [{hosts: [e.test], secretName: tls}]
  rules: [{host: 'e.test'}]
---
kind: Ingress
metadata: {namespace: t, name: app}
spec:
  rules: [{host: 'e.test', http: {paths: [{path: /}]}}]
---
kind: Step
name: the rule gains a challenge
---
kind: Ingress
metadata: {namespace: t, name: holder, generation: 2, annotations: {nginx.ingress.kubernetes.io/server-snippet: 'location /admin { deny all; }'}}
spec:
  tls: [{hosts: [e.test], secretName: tls}]
  rules: [{host: 'e.test', http: {paths: [{path: /.well-known/acme-challenge/token, pathType: Exact}]}}]
