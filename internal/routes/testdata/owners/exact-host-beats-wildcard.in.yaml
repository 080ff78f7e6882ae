# A wildcard that arrives together with a host of another namespace is a catch-all, whatever its age. It gets only the
# hosts that no rule names, and its Ingress reports HostTaken.
kind: Case
name: the wildcard is older
---
kind: Ingress
metadata: {namespace: a, name: one}
spec:
  rules:
  - {host: '*.x.example', http: {paths: [{path: /}]}}
---
kind: Ingress
metadata: {namespace: b, name: two}
spec:
  rules:
  - {host: b.x.example, http: {paths: [{path: /}]}}
---
kind: Step
name: its owner cannot take the host back
---
kind: Ingress
metadata: {namespace: a, name: three}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules:
  - {host: b.x.example, http: {paths: [{path: /api}]}}
---
kind: Case
name: the wildcard is newer
---
kind: Ingress
metadata: {namespace: b, name: one}
spec:
  rules:
  - {host: b.x.example, http: {paths: [{path: /api}]}}
---
kind: Ingress
metadata: {namespace: a, name: two}
spec:
  rules:
  - {host: '*.x.example', http: {paths: [{path: /}]}}
