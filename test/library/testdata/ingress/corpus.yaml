# Reductions of Ingresses from public charts and repositories. Each keeps the annotations and the
# shape of the original. Names, hosts, addresses and free text are replaced.
#
# "asks" lists the protection that the author asked for:
#   credentials  a password, a token, single sign-on or a client certificate
#   sources      only the listed client addresses, which always include 10.1.2.3
#   rules        a snippet, a middleware, a firewall or a rate limit
#   https        no content over plain HTTP
#   backendTLS   TLS between the proxy and the application
#
# "closed" means that the Ingress gets 403 responses and an event. All others must work.
# "authenticated" means that holdfast-auth decides. It does not run in this test, so requests get 503.
# "refuses" is the one of the paths that a supported snippet denies.
# "sharesHostWith" puts the Ingress in the namespace and on the host of another entry.
# "tls" is the form of spec.tls: full, withoutSecret or withoutHosts. "paths" defaults to /.

# No vendor annotations.
- {name: storefront, hostless: true}
- {name: dashboards}
- {name: alerts, asks: [https], tls: withoutSecret}
- {name: dns-filter, asks: [https], tls: full}
- name: sample-app
  asks: [https]
  tls: withoutSecret
  pathType: ImplementationSpecific
  annotations:
    external-dns.alpha.kubernetes.io/set-identifier: sample-blue
    external-dns.alpha.kubernetes.io/aws-weight: "100"

# ingress-nginx
- name: budget
  asks: [credentials, https]
  closed: true
  tls: withoutSecret
  annotations:
    nginx.ingress.kubernetes.io/ssl-redirect: "true"
    nginx.ingress.kubernetes.io/proxy-read-timeout: "1800"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "1800"
    nginx.ingress.kubernetes.io/auth-url: http://login.auth.svc/check
    nginx.ingress.kubernetes.io/auth-signin: https://login.example/start
    external-dns.alpha.kubernetes.io/target: edge.example
- name: tunnel
  asks: [https]
  tls: withoutSecret
  annotations:
    nginx.ingress.kubernetes.io/ssl-redirect: "true"
    nginx.ingress.kubernetes.io/proxy-read-timeout: "1800"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "1800"
    nginx.ingress.kubernetes.io/proxy-http-version: "1.1"
    nginx.ingress.kubernetes.io/enable-websocket-upgrade: "true"
- name: status
  asks: [sources]
  annotations:
    nginx.ingress.kubernetes.io/whitelist-source-range: 10.1.2.3
- name: wifi
  asks: [sources, https, backendTLS]
  tls: withoutHosts
  annotations:
    nginx.ingress.kubernetes.io/whitelist-source-range: 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16
    nginx.ingress.kubernetes.io/backend-protocol: https
- name: load-tester
  asks: [sources, https]
  tls: withoutHosts
  annotations:
    nginx.ingress.kubernetes.io/whitelist-source-range: 10.0.0.0/8,172.16.0.0/12,192.168.0.0/16
    nginx.ingress.kubernetes.io/app-root: /ui
- name: laboratory
  asks: [sources]
  annotations:
    nginx.ingress.kubernetes.io/whitelist-source-range: 192.0.2.25,10.1.0.0/16,172.16.0.0/12,198.51.100.7
- name: claims
  asks: [sources, https]
  tls: full
  annotations:
    nginx.ingress.kubernetes.io/whitelist-source-range: 192.0.2.174/32,10.1.2.3/32,192.0.2.10/32
- name: passwords
  asks: [https]
  tls: full
  annotations:
    nginx.ingress.kubernetes.io/enable-cors: "true"
    nginx.ingress.kubernetes.io/ssl-redirect: "true"
    nginx.ingress.kubernetes.io/force-ssl-redirect: "true"
    nginx.ingress.kubernetes.io/limit-connections: "25"
    nginx.ingress.kubernetes.io/limit-rps: "15"
    nginx.ingress.kubernetes.io/proxy-body-size: 1024m
    nginx.ingress.kubernetes.io/proxy-connect-timeout: "10"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "1800"
    nginx.ingress.kubernetes.io/proxy-read-timeout: "1800"
- name: git
  asks: [https]
  tls: full
  annotations:
    cert-manager.io/cluster-issuer: public
    nginx.ingress.kubernetes.io/backend-protocol: HTTP
- name: files
  asks: [rules, https, backendTLS]
  refuses: /private
  paths: [/, /private]
  tls: full
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-body-size: 4G
    nginx.ingress.kubernetes.io/server-snippet: "location ~ ^/private/ {\n  deny all;\n}"
- name: sticky
  annotations:
    nginx.ingress.kubernetes.io/affinity: cookie
    nginx.ingress.kubernetes.io/session-cookie-name: backend
    nginx.ingress.kubernetes.io/session-cookie-expires: "172800"
    nginx.ingress.kubernetes.io/session-cookie-max-age: "172800"
- name: persistent
  annotations:
    nginx.ingress.kubernetes.io/affinity: cookie
    nginx.ingress.kubernetes.io/affinity-mode: persistent
    nginx.ingress.kubernetes.io/session-cookie-expires: "172800"
    nginx.ingress.kubernetes.io/session-cookie-max-age: "172800"
    nginx.ingress.kubernetes.io/session-cookie-hash: sha1
- name: partners
  asks: [credentials, https]
  closed: true
  tls: full
  annotations:
    nginx.ingress.kubernetes.io/auth-tls-verify-client: "on"
    nginx.ingress.kubernetes.io/auth-tls-secret: partners/clients
    nginx.ingress.kubernetes.io/auth-tls-verify-depth: "1"
    nginx.ingress.kubernetes.io/auth-tls-error-page: https://help.example/certificate
    nginx.ingress.kubernetes.io/auth-tls-pass-certificate-to-upstream: "true"
- name: registry
  asks: [https]
  tls: full
  annotations:
    nginx.ingress.kubernetes.io/proxy-body-size: "0"
    nginx.ingress.kubernetes.io/proxy-read-timeout: "600"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "600"
    kubernetes.io/tls-acme: "true"
- name: storage
  asks: [credentials, https]
  authenticated: true
  tls: full
  annotations:
    nginx.ingress.kubernetes.io/auth-url: https://$host/login/check
    nginx.ingress.kubernetes.io/auth-signin: https://$host/login/start?rd=$escaped_request_uri
    nginx.ingress.kubernetes.io/proxy-body-size: 1024m
    ingress.kubernetes.io/proxy-body-size: 1024m
- name: storage-login
  sharesHostWith: storage
  asks: [https]
  tls: full
  paths: [/login]
  annotations:
    nginx.ingress.kubernetes.io/proxy-body-size: 1024m
    ingress.kubernetes.io/proxy-body-size: 1024m
- name: resolver
  asks: [credentials, rules, https, backendTLS]
  closed: true
  tls: full
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-ssl-verify: "off"
    nginx.ingress.kubernetes.io/auth-method: GET
    nginx.ingress.kubernetes.io/auth-url: https://login.example/check
    nginx.ingress.kubernetes.io/auth-signin: https://login.example/?method=$request_method
    nginx.ingress.kubernetes.io/auth-response-headers: X-User,X-Groups
    nginx.ingress.kubernetes.io/auth-snippet: "proxy_set_header X-Method $request_method;\n"
- name: jobs
  asks: [credentials]
  closed: true
  hostless: true
  paths: [/jobs]
  annotations:
    ingress.kubernetes.io/rewrite-target: /
    ingress.kubernetes.io/auth-tls-verify-client: optional
    ingress.kubernetes.io/auth-tls-secret: jobs/clients
    ingress.kubernetes.io/auth-tls-verify-depth: "1"

# NGINX
- name: flood
  asks: [rules, https]
  closed: true
  tls: full
  annotations:
    appprotectdos.f5.com/app-protect-dos-resource: flood/policy
- name: menu
  asks: [credentials, https]
  closed: true
  tls: full
  paths: [/lunch, /dinner]
  annotations:
    nginx.org/basic-auth-secret: users
    nginx.org/basic-auth-realm: Staff only
- name: tokens
  asks: [credentials]
  closed: true
  paths: [/one, /two]
  annotations:
    nginx.com/jwt-key: keys
    nginx.com/jwt-realm: Staff only
    nginx.com/jwt-token: $cookie_token
    nginx.com/jwt-login-url: https://login.example

# HAProxy Ingress
- name: echo
  asks: [credentials, https]
  closed: true
  tls: withoutSecret
  paths: [/oauth2, /]
  annotations:
    ingress.kubernetes.io/oauth: oauth2_proxy
- name: downloads
  asks: [sources, https]
  closed: true
  tls: full
  annotations:
    haproxy-ingress.github.io/backend-protocol: http
    haproxy-ingress.github.io/timeout-client: 600s
    haproxy-ingress.github.io/timeout-server: 600s
    haproxy-ingress.github.io/whitelist-source-range: 192.168.0.0/16,172.16.0.0/12,10.0.0.0/8
- name: mesh
  asks: [https]
  tls: full
  annotations:
    haproxy-ingress.github.io/backend-protocol: http
    haproxy-ingress.github.io/ssl-redirect: "true"
- name: homepage
  asks: [rules, https]
  closed: true
  tls: full
  annotations:
    haproxy-ingress.github.io/backend-protocol: http
    haproxy-ingress.github.io/timeout-client: 600s
    haproxy-ingress.github.io/timeout-server: 600s
    haproxy-ingress.github.io/config-frontend: "http-request redirect location / if { path /index.html }\n"
    haproxy-ingress.github.io/config-backend: "http-request set-path %[path].html unless { path_end / }\n"
- name: disks
  asks: [sources, https, backendTLS]
  closed: true
  tls: full
  annotations:
    haproxy-ingress.github.io/allowlist-source-range: 192.168.0.0/16,172.16.0.0/12,10.0.0.0/8
    haproxy-ingress.github.io/timeout-client: 600s
    haproxy-ingress.github.io/timeout-server: 600s
  serviceAnnotations:
    haproxy-ingress.github.io/secure-backends: "true"
    haproxy-ingress.github.io/backend-protocol: h1-ssl

# HAProxy Kubernetes Ingress Controller
- name: database-admin
  asks: [sources, https]
  closed: true
  tls: full
  pathType: ImplementationSpecific
  annotations:
    haproxy.org/allow-list: 192.0.2.240,10.1.2.3
- name: relay
  asks: [sources, rules, https]
  closed: true
  tls: full
  annotations:
    haproxy.org/allow-list: 10.1.0.0/16, 10.2.0.0/16
    haproxy.org/rate-limit-period: 1m
    haproxy.org/rate-limit-requests: "300"
    haproxy.org/rate-limit-status-code: "429"
    haproxy.org/rate-limit-whitelist: 10.2.0.0/16
- name: workflows
  asks: [sources, https]
  closed: true
  tls: full
  annotations:
    blackbox.io/enabled: "true"
    haproxy.org/allow-list: 10.1.2.0/24,192.0.2.0/24

# HAPTIC
- name: members
  asks: [credentials]
  closed: true
  annotations:
    haproxy-haptic.org/auth-type: basic
    haproxy-haptic.org/auth-secret: users
    haproxy-haptic.org/auth-secret-type: auth-map
    haproxy-haptic.org/auth-realm: Members only

# Traefik
- name: baseline
  asks: [rules, https]
  closed: true
  tls: withoutSecret
  annotations:
    kubernetes.io/ingress.allow-http: "false"
    traefik.ingress.kubernetes.io/router.entrypoints: websecure
    traefik.ingress.kubernetes.io/router.tls: "true"
    traefik.ingress.kubernetes.io/router.tls.options: default
    traefik.ingress.kubernetes.io/router.middlewares: gateway-only@file, compress@file
- name: calendar
  asks: [https]
  tls: full
  annotations:
    traefik.ingress.kubernetes.io/router.entrypoints: websecure
    traefik.ingress.kubernetes.io/router.tls: "true"
- name: books
  asks: [credentials, https]
  closed: true
  tls: full
  annotations:
    traefik.ingress.kubernetes.io/router.middlewares: auth-login@kubernetescrd
- name: prefixed
  asks: [credentials]
  closed: true
  hostless: true
  paths: [/prefixed/]
  annotations:
    traefik.ingress.kubernetes.io/router.middlewares: prefixed-login@kubernetescrd, prefixed-strip@kubernetescrd
- name: mirror
  asks: [https, backendTLS]
  closed: true
  hostless: true
  tls: withoutSecret
  paths: [/mirror]
  annotations:
    traefik.ingress.kubernetes.io/router.entrypoints: websecure
    traefik.ingress.kubernetes.io/router.tls: "true"
  serviceAnnotations:
    traefik.ingress.kubernetes.io/service.serversscheme: https
