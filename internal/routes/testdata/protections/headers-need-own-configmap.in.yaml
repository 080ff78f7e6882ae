# Headers come only from a usable ConfigMap of the Ingress's namespace. Without one, only that Ingress is closed.
kind: Ingress
metadata:
  namespace: shop
  name: site
  annotations: {nginx.ingress.kubernetes.io/custom-headers: shop/headers}
spec:
  rules:
  - host: shop.example
    http: {paths: [{path: /}, {path: /.well-known/acme-challenge/token, pathType: Exact}]}
---
kind: Ingress
metadata:
  namespace: shop
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/auth-url: http://web.shop.svc/check
    nginx.ingress.kubernetes.io/auth-proxy-set-headers: headers
spec: {rules: [{host: admin.example, http: {paths: [{path: /}]}}]}
---
kind: ConfigMap
metadata: {namespace: other, name: headers}
data: {X-Token: hunter2}
---
kind: Case
name: only another namespace has the ConfigMap
---
kind: Case
name: the ConfigMap exists
---
kind: ConfigMap
metadata: {namespace: shop, name: headers}
data: {X-Token: hunter2}
---
kind: Case
name: an empty ConfigMap
---
kind: ConfigMap
metadata: {namespace: shop, name: headers}
---
kind: Case
name: the ConfigMaps of another namespace
---
kind: Ingress
metadata:
  namespace: shop
  name: site
  annotations: {nginx.ingress.kubernetes.io/custom-headers: other/headers}
spec: {rules: [{host: shop.example, http: {paths: [{path: /}]}}]}
---
kind: Ingress
metadata:
  namespace: shop
  name: admin
  annotations:
    nginx.ingress.kubernetes.io/auth-url: http://web.shop.svc/check
    nginx.ingress.kubernetes.io/auth-proxy-set-headers: other/headers
spec: {rules: [{host: admin.example, http: {paths: [{path: /}]}}]}
---
kind: Case
name: a value with two lines
---
kind: ConfigMap
metadata: {namespace: shop, name: headers}
data: {X-Token: "hunter2\r\nX-Other: a"}
---
kind: Case
name: a dollar sign is text only in a response
---
kind: ConfigMap
metadata: {namespace: shop, name: headers}
data: {X-Token: $hunter2}
---
kind: Case
name: the Host header
---
kind: ConfigMap
metadata: {namespace: shop, name: headers}
data: {hOST: other.example}
---
kind: Case
name: a ConfigMap with CAs
---
kind: ConfigMap
metadata: {namespace: shop, name: headers}
data: {ca.crt: hunter2, X-Token: hunter2}
---
kind: Case
name: a locked authentication takes no headers
---
kind: Options
defaults: {annotations: {auth-url: 'https://login.example/check'}, locked: [auth-url]}
---
kind: Ingress
metadata:
  namespace: shop
  name: admin
  annotations: {nginx.ingress.kubernetes.io/auth-proxy-set-headers: headers}
spec: {rules: [{host: admin.example, http: {paths: [{path: /}]}}]}
---
kind: ConfigMap
metadata: {namespace: shop, name: headers}
data: {X-Token: hunter2}
---
kind: Case
name: a locked default replaces a header
---
kind: Options
defaults: {annotations: {enable-cors: 'false'}, locked: [enable-cors]}
---
kind: ConfigMap
metadata: {namespace: shop, name: headers}
data: {Access-Control-Allow-Origin: '*'}
