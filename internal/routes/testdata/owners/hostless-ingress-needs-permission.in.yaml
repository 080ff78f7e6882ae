# Rules without a host would get the requests for all unknown hosts, so only the namespaces in tenants.hostlessNamespaces
# can have them.
kind: Case
name: by default
---
kind: Ingress
metadata: {namespace: a, name: one}
spec:
  rules:
  - {http: {paths: [{path: /x}]}}
---
kind: Ingress
metadata: {namespace: b, name: two}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
---
kind: Case
name: with permission
---
kind: Options
tenants: {hostlessNamespaces: [a]}
---
kind: Ingress
metadata: {namespace: a, name: one}
spec:
  rules:
  - {http: {paths: [{path: /x}]}}
---
kind: Ingress
metadata: {namespace: a, name: two}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
---
kind: Case
name: the fleet's default backend wins, even if it is unusable
---
kind: Options
tenants: {hostlessNamespaces: [a]}
traffic: {defaultBackend: {namespace: a, service: web}}
---
kind: Ingress
metadata: {namespace: a, name: two}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
