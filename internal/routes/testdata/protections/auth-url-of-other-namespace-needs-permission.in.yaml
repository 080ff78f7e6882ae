# An auth-url can lead to another namespace's route on a shared host only if tenants.authURLs lists that route's Service
# and path. Otherwise the protected Ingress is closed.
kind: Options
tenants:
  authURLs: ['http://web.b.svc/check']
  sharedHosts: [s.example]
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://$host/check'
spec:
  rules:
  - {host: s.example, http: {paths: [{path: /}]}}
---
kind: Case
name: the Service and the path are listed
---
kind: Ingress
metadata: {namespace: b, name: login}
spec:
  rules:
  - {host: s.example, http: {paths: [{path: /check}]}}
---
kind: Case
name: a third namespace has an older route for the path
---
kind: Ingress
metadata: {namespace: c, name: thief}
spec:
  rules:
  - {host: s.example, http: {paths: [{path: /check}]}}
---
kind: Ingress
metadata: {namespace: b, name: login}
spec:
  rules:
  - {host: s.example, http: {paths: [{path: /check}]}}
---
kind: Case
name: the URL names the shared host
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://s.example/check'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: b, name: login}
spec:
  rules:
  - {host: s.example, http: {paths: [{path: /check}]}}
---
kind: Case
name: the Service is not listed
---
kind: Ingress
metadata: {namespace: c, name: login}
spec:
  rules:
  - {host: s.example, http: {paths: [{path: /check}]}}
---
kind: Ingress
metadata: {namespace: b, name: site}
spec:
  rules:
  - {host: b.example, http: {paths: [{path: /}]}}
---
kind: Case
name: the path is not listed
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://$host/other'
spec:
  rules:
  - {host: s.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: b, name: login}
spec:
  rules:
  - {host: s.example, http: {paths: [{path: /other}]}}
---
kind: Case
name: the route is held
---
kind: Ingress
metadata: {namespace: b, name: login, labels: {state: held}}
spec:
  rules:
  - {host: s.example, http: {paths: [{path: /check}]}}
---
kind: Case
name: the host is not shared
---
kind: Ingress
metadata:
  namespace: a
  name: app
  annotations:
    nginx.ingress.kubernetes.io/auth-url: 'https://$host/check'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: b, name: login}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /check}]}}
