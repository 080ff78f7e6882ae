# A refusal in an if of a server-snippet applies to the host's other Ingresses while its own is held.
kind: Ingress
metadata: {namespace: shop, name: site}
spec: {rules: [{host: x.example, http: {paths: [{path: /}]}}]}
---
kind: Ingress
metadata:
  namespace: shop
  name: data
  labels: {state: held}
  annotations: {nginx.ingress.kubernetes.io/server-snippet: 'if ($request_method = DELETE) { return 405; }'}
spec: {rules: [{host: x.example, http: {paths: [{path: /data}]}}]}
