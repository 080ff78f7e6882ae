# The alias of a held Ingress is reserved if its host is protected, so that a broader rule for the same Service does not serve it.
kind: Ingress
metadata: {namespace: a, name: open}
spec: {rules: [{host: '*.y.example', http: {paths: [{path: /}]}}]}
---
kind: Ingress
metadata:
  namespace: a
  name: site
  labels: {state: held}
  annotations: {nginx.ingress.kubernetes.io/server-alias: 'www.y.example,elsewhere.example'}
spec: {rules: [{host: x.example, http: {paths: [{path: /}]}}]}
---
kind: Case
name: the held Ingress has a protection
---
kind: Ingress
metadata:
  namespace: a
  name: site
  labels: {state: held}
  annotations:
    nginx.ingress.kubernetes.io/server-alias: 'www.y.example,elsewhere.example'
    nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8
spec: {rules: [{host: x.example, http: {paths: [{path: /}]}}]}
---
kind: Case
name: another Ingress of the host has one
---
kind: Ingress
metadata:
  namespace: a
  name: admin
  annotations: {nginx.ingress.kubernetes.io/allowlist-source-range: 10.0.0.0/8}
spec: {rules: [{host: x.example, http: {paths: [{path: /admin}]}}]}
---
kind: Case
name: not if the host has no protection
