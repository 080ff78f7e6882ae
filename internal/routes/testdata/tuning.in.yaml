# An invalid timeout, body size, buffering, affinity or hash counts as absent, so the fleet's default applies.
# An invalid protocol still closes its Ingress.
kind: Options
defaults: {annotations: {proxy-body-size: 16m, proxy-read-timeout: '120'}}
---
kind: Service
metadata: {namespace: shop, name: web}
spec: {ports: [{port: 80}]}
---
kind: Ingress
metadata: {namespace: shop, name: limits, annotations: {nginx.ingress.kubernetes.io/proxy-read-timeout: 6O, nginx.ingress.kubernetes.io/proxy-body-size: 10MB, nginx.ingress.kubernetes.io/proxy-request-buffering: maybe}}
spec:
  rules:
  - host: limits.test
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
---
kind: Ingress
metadata: {namespace: shop, name: balancing, annotations: {nginx.ingress.kubernetes.io/affinity: cookie, nginx.ingress.kubernetes.io/session-cookie-samesite: sure, nginx.ingress.kubernetes.io/upstream-hash-by: $unknown}}
spec:
  rules:
  - host: balancing.test
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
---
kind: Ingress
metadata: {namespace: shop, name: protocol, annotations: {nginx.ingress.kubernetes.io/proxy-read-timeout: 6O, nginx.ingress.kubernetes.io/backend-protocol: HTTP2}}
spec:
  rules:
  - host: protocol.test
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
