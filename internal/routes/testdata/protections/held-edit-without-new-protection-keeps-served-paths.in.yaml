# A held edit that adds and changes no protection leaves the served revision working. Its new path is closed only if it is
# protected.
kind: Case
name: no protection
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
  name: site
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/proxy-read-timeout: '5'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}, {path: /new}]}}
---
kind: Case
name: the allow list is spelled differently
---
kind: Ingress
metadata:
  namespace: a
  name: site
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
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
    nginx.ingress.kubernetes.io/whitelist-source-range: ' 10.1.2.3/8,'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}, {path: /new}]}}
---
kind: Case
name: the allow list is removed
---
kind: Ingress
metadata:
  namespace: a
  name: site
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: site, labels: {state: held}}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}, {path: /new}]}}
