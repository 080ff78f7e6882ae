# With "satisfy: any", removing one of two protections admits fewer clients, so such a held edit closes the route. With
# "all", it admits more, and the route keeps working.
kind: Case
name: satisfy is any
---
kind: Ingress
metadata:
  namespace: a
  name: site
  annotations:
    nginx.ingress.kubernetes.io/satisfy: any
    nginx.ingress.kubernetes.io/auth-url: 'http://web/'
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Step
name: a held edit keeps only the authentication
---
kind: Ingress
metadata:
  namespace: a
  name: site
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/satisfy: any
    nginx.ingress.kubernetes.io/auth-url: 'http://web/'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Step
name: a held edit keeps only the allow list
---
kind: Ingress
metadata:
  namespace: a
  name: site
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/satisfy: any
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: satisfy is all
---
kind: Ingress
metadata:
  namespace: a
  name: site
  annotations:
    nginx.ingress.kubernetes.io/satisfy: all
    nginx.ingress.kubernetes.io/auth-url: 'http://web/'
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Step
name: a held edit keeps only the authentication
---
kind: Ingress
metadata:
  namespace: a
  name: site
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/satisfy: all
    nginx.ingress.kubernetes.io/auth-url: 'http://web/'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Step
name: a held edit keeps only the allow list
---
kind: Ingress
metadata:
  namespace: a
  name: site
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/satisfy: all
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
