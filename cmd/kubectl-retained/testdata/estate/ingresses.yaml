# The shop has the certificate of its host.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: shop
  name: storefront
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    cert-manager.io/cluster-issuer: letsencrypt
    nginx.ingress.kubernetes.io/proxy-body-size: 8m
    nginx.ingress.kubernetes.io/custom-headers: shop/security-headers
spec:
  ingressClassName: nginx
  tls: [{hosts: [shop.example.com], secretName: storefront-tls}]
  rules:
  - host: shop.example.com
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: storefront, port: {number: 80}}}}
---
apiVersion: v1
kind: ConfigMap
metadata: {namespace: shop, name: security-headers}
data:
  X-Frame-Options: SAMEORIGIN
  Referrer-Policy: strict-origin-when-cross-origin
  Content-Security-Policy: "default-src 'self'; img-src *"
---
# Static files
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: shop
  name: assets
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/enable-access-log: "false"
    nginx.ingress.kubernetes.io/configuration-snippet: |
      expires 1h;
      add_header Cache-Control "public";
      gzip_types text/css application/javascript;
spec:
  ingressClassName: nginx
  rules:
  - host: shop.example.com
    http:
      paths:
      - {path: /static, pathType: Prefix, backend: {service: {name: assets, port: {number: 80}}}}
---
# A login with a rate limit
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: shop
  name: login
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/limit-rps: "10"
    nginx.ingress.kubernetes.io/configuration-snippet: |
      proxy_cookie_flags ~ secure httponly samesite=lax;
spec:
  ingressClassName: nginx
  rules:
  - host: shop.example.com
    http:
      paths:
      - {path: /login, pathType: Prefix, backend: {service: {name: login, port: {number: 80}}}}
---
# A canary
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: shop
  name: storefront-canary
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/canary: "true"
    nginx.ingress.kubernetes.io/canary-weight: "10"
spec:
  ingressClassName: nginx
  rules:
  - host: shop.example.com
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: storefront-canary, port: {number: 80}}}}
---
# Another team has the oldest Ingress of the shop's host.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: payments
  name: checkout
  creationTimestamp: "2025-03-01T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/proxy-read-timeout: "120"
spec:
  ingressClassName: nginx
  rules:
  - host: shop.example.com
    http:
      paths:
      - {path: /checkout, pathType: Prefix, backend: {service: {name: checkout, port: {number: 80}}}}
---
# Mutual TLS to the pods
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: payments
  name: gateway
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-secret: payments/gateway-client
    nginx.ingress.kubernetes.io/proxy-ssl-verify: "on"
    nginx.ingress.kubernetes.io/proxy-ssl-verify-depth: "2"
    nginx.ingress.kubernetes.io/proxy-ssl-name: gateway.payments.svc
    nginx.ingress.kubernetes.io/proxy-ssl-server-name: "on"
spec:
  ingressClassName: nginx
  tls: [{hosts: [pay.example.com], secretName: gateway-tls}]
  rules:
  - host: pay.example.com
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: gateway, port: {number: 8443}}}}
---
# Webhooks of a provider
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: payments
  name: webhooks
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/whitelist-source-range: 192.0.2.0/24,198.51.100.0/24
    nginx.ingress.kubernetes.io/configuration-snippet: |
      limit_except POST {
        deny all;
      }
spec:
  ingressClassName: nginx
  tls: [{hosts: [hooks.example.com], secretName: webhooks-tls}]
  rules:
  - host: hooks.example.com
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: webhooks, port: {number: 80}}}}
---
# An API with a rewrite and CORS
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: api
  name: rest
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/use-regex: "true"
    nginx.ingress.kubernetes.io/rewrite-target: /$2
    nginx.ingress.kubernetes.io/enable-cors: "true"
    nginx.ingress.kubernetes.io/cors-allow-origin: https://shop.example.com
    nginx.ingress.kubernetes.io/configuration-snippet: |
      if ($request_method !~ ^(GET|POST|PUT|DELETE|OPTIONS)$) {
        return 405;
      }
spec:
  ingressClassName: nginx
  tls: [{hosts: [api.example.com], secretName: rest-tls}]
  rules:
  - host: api.example.com
    http:
      paths:
      - {path: "/v1(/|$)(.*)", pathType: ImplementationSpecific, backend: {service: {name: rest, port: {number: 80}}}}
---
# Streams with gRPC
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: api
  name: grpc
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: GRPC
    nginx.ingress.kubernetes.io/server-snippet: |
      grpc_read_timeout 1h;
      grpc_send_timeout 1h;
      client_body_timeout 1h;
spec:
  ingressClassName: nginx
  tls: [{hosts: [grpc.example.com], secretName: grpc-tls}]
  rules:
  - host: grpc.example.com
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: grpc, port: {number: 9090}}}}
---
# WebSockets, as most tutorials configure them
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: chat
  name: socket
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/proxy-read-timeout: "3600"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "3600"
    nginx.ingress.kubernetes.io/affinity: cookie
    nginx.ingress.kubernetes.io/session-cookie-name: route
    nginx.ingress.kubernetes.io/configuration-snippet: |
      proxy_http_version 1.1;
      proxy_set_header Upgrade $http_upgrade;
      proxy_set_header Connection "upgrade";
spec:
  ingressClassName: nginx
  tls: [{hosts: [chat.example.com], secretName: socket-tls}]
  rules:
  - host: chat.example.com
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: socket, port: {number: 80}}}}
---
# Large uploads
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: tools
  name: registry
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/proxy-body-size: "0"
    nginx.ingress.kubernetes.io/proxy-request-buffering: "off"
    nginx.ingress.kubernetes.io/proxy-buffering: "off"
    nginx.ingress.kubernetes.io/configuration-snippet: |
      chunked_transfer_encoding on;
spec:
  ingressClassName: nginx
  tls: [{hosts: [registry.example.com], secretName: registry-tls}]
  rules:
  - host: registry.example.com
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: registry, port: {number: 5000}}}}
---
# Uploads, configured for the server
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: tools
  name: files
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/proxy-body-size: 4g
    nginx.ingress.kubernetes.io/server-snippet: |
      client_max_body_size 0;
      server_tokens off;
      location = /.well-known/carddav {
        return 301 $scheme://$host/remote.php/dav;
      }
spec:
  ingressClassName: nginx
  tls: [{hosts: [files.example.com], secretName: files-tls}]
  rules:
  - host: files.example.com
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: files, port: {number: 80}}}}
---
# A sign-in server
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: sso
  name: oauth2-proxy
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/proxy-buffer-size: 16k
spec:
  ingressClassName: nginx
  tls: [{hosts: [login.example.com], secretName: oauth2-proxy-tls}]
  rules:
  - host: login.example.com
    http:
      paths:
      - {path: /oauth2, pathType: Prefix, backend: {service: {name: oauth2-proxy, port: {number: 4180}}}}
---
# A dashboard behind that server
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: monitoring
  name: grafana
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/auth-url: https://login.example.com/oauth2/auth
    nginx.ingress.kubernetes.io/auth-signin: https://login.example.com/oauth2/start?rd=$scheme://$host$escaped_request_uri
    nginx.ingress.kubernetes.io/auth-response-headers: X-Auth-Request-Email
    nginx.ingress.kubernetes.io/auth-proxy-set-headers: monitoring/auth-headers
spec:
  ingressClassName: nginx
  tls: [{hosts: [grafana.example.com], secretName: grafana-tls}]
  rules:
  - host: grafana.example.com
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: grafana, port: {number: 3000}}}}
---
apiVersion: v1
kind: ConfigMap
metadata: {namespace: monitoring, name: auth-headers}
data:
  X-Application: grafana
---
# A password
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: monitoring
  name: prometheus
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/auth-type: basic
    nginx.ingress.kubernetes.io/auth-secret: prometheus-users
    nginx.ingress.kubernetes.io/auth-realm: Authentication Required
spec:
  ingressClassName: nginx
  tls: [{hosts: [prometheus.example.com], secretName: prometheus-tls}]
  rules:
  - host: prometheus.example.com
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: prometheus, port: {number: 9090}}}}
---
# A site with several names
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: marketing
  name: website
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/server-alias: example.com, www.example.net
    nginx.ingress.kubernetes.io/configuration-snippet: |
      if ($host = 'example.com') {
        return 301 https://www.example.com$request_uri;
      }
spec:
  ingressClassName: nginx
  tls: [{hosts: [www.example.com, example.com, www.example.net], secretName: website-tls}]
  rules:
  - host: www.example.com
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: website, port: {number: 80}}}}
---
# A blog
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: marketing
  name: blog
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/configuration-snippet: |
      more_set_headers "X-Content-Type-Options: nosniff";
      if ($request_uri ~* "^/xmlrpc\.php") {
        return 403;
      }
      if ($scheme = http) {
        return 301 https://$host$request_uri;
      }
spec:
  ingressClassName: nginx
  tls: [{hosts: [blog.example.com], secretName: blog-tls}]
  rules:
  - host: blog.example.com
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: blog, port: {number: 80}}}}
---
# A former name
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: marketing
  name: old-brand
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/permanent-redirect: https://www.example.com$request_uri
spec:
  ingressClassName: nginx
  tls: [{hosts: [old-brand.example.net], secretName: old-brand-tls}]
  rules:
  - host: old-brand.example.net
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: old-brand, port: {number: 80}}}}
---
# An application that knows only its internal address
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: legacy
  name: erp
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/proxy-redirect-from: http://erp.internal:8080/
    nginx.ingress.kubernetes.io/proxy-redirect-to: https://erp.example.com/
    nginx.ingress.kubernetes.io/proxy-cookie-domain: erp.internal erp.example.com
    nginx.ingress.kubernetes.io/proxy-cookie-path: /erp /
    nginx.ingress.kubernetes.io/upstream-vhost: erp.internal:8080
spec:
  ingressClassName: nginx
  tls: [{hosts: [erp.example.com], secretName: erp-tls}]
  rules:
  - host: erp.example.com
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: erp, port: {number: 8080}}}}
---
# Maintenance
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: legacy
  name: crm
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/configuration-snippet: |
      return 503 "Back at 18:00";
spec:
  ingressClassName: nginx
  tls: [{hosts: [crm.example.com], secretName: crm-tls}]
  rules:
  - host: crm.example.com
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: crm, port: {number: 80}}}}
---
# Argo CD, with TLS to its pods
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  namespace: argocd
  name: argocd-server
  creationTimestamp: "2025-03-10T09:00:00Z"
  annotations:
    nginx.ingress.kubernetes.io/force-ssl-redirect: "true"
    nginx.ingress.kubernetes.io/ssl-passthrough: "true"
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
spec:
  ingressClassName: nginx
  tls: [{hosts: [argocd.example.com], secretName: argocd-server-tls}]
  rules:
  - host: argocd.example.com
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: argocd-server, port: {number: 443}}}}
