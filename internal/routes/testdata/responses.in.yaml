# The second Ingress is closed, and its row still keeps its requests out of the log.
kind: Ingress
metadata:
  namespace: a
  name: a
  annotations:
    nginx.ingress.kubernetes.io/proxy-redirect-from: 'http://web/'
    nginx.ingress.kubernetes.io/proxy-redirect-to: '/'
    nginx.ingress.kubernetes.io/proxy-cookie-domain: '.web .x.example'
    nginx.ingress.kubernetes.io/proxy-cookie-path: '/ "/; Secure"'
    nginx.ingress.kubernetes.io/configuration-snippet: |
      proxy_cookie_flags id nohttponly samesite=lax;
      location /metrics { access_log off; return 404; }
spec:
  rules:
  - host: 'x.example'
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
---
kind: Ingress
metadata:
  namespace: a
  name: closed
  annotations:
    nginx.ingress.kubernetes.io/enable-access-log: 'false'
    nginx.ingress.kubernetes.io/allowlist-source-range: invalid
spec:
  rules:
  - host: 'y.example'
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
---
kind: Service
metadata: {namespace: a, name: web}
spec: {ports: [{port: 80}]}
