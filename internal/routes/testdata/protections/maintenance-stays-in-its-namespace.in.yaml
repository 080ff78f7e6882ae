# On a shared host, a return for all requests applies only to the paths of its own namespace.
{kind: Options, tenants: {sharedHosts: [x.example]}}
---
kind: Ingress
metadata:
  namespace: shop
  name: site
  annotations: {nginx.ingress.kubernetes.io/server-snippet: 'return 503 "Back at 18:00";'}
spec: {rules: [{host: x.example, http: {paths: [{path: /}]}}]}
---
kind: Ingress
metadata: {namespace: shop, name: api}
spec: {rules: [{host: x.example, http: {paths: [{path: /api}]}}]}
---
kind: Ingress
metadata:
  namespace: guest
  name: blog
  annotations: {nginx.ingress.kubernetes.io/configuration-snippet: 'return 410 "Gone since $date_gmt";'}
spec: {rules: [{host: x.example, http: {paths: [{path: /blog}]}}]}
---
kind: Ingress
metadata: {namespace: guest, name: wiki}
spec: {rules: [{host: x.example, http: {paths: [{path: /wiki}]}}]}
