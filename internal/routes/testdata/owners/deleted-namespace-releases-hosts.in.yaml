# A namespace releases its hosts as soon as it is being deleted, even if finalizers keep its Ingresses. b then gets the
# host.
kind: Step
name: a serves the host
---
kind: Ingress
metadata: {namespace: a, name: site}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: a, name: held, labels: {state: held}}
spec:
  rules:
  - {host: '*.example', http: {paths: [{path: /}]}}
---
kind: Case
name: the Ingress of b is newer
---
kind: Namespace
metadata: {name: a, deletionTimestamp: '2026-01-05T00:00:00Z'}
---
kind: Namespace
metadata: {name: b}
---
kind: Ingress
metadata: {namespace: b, name: site}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
---
kind: Case
name: the Ingress of b is older
---
kind: Namespace
metadata: {name: a, deletionTimestamp: '2026-01-05T00:00:00Z'}
---
kind: Ingress
metadata: {namespace: b, name: site, creationTimestamp: '2020-01-01T00:00:00Z'}
spec:
  rules:
  - {host: x.example, http: {paths: [{path: /}]}}
