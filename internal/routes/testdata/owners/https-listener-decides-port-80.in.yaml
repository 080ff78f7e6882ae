# The HTTPS listener of a.x.org admits only shop. Other namespaces get none of its requests on port 80, although that admits all.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Namespace
metadata: {name: shop, labels: {team: shop}}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec:
  gatewayClassName: holdfast
  listeners:
  - {name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}
  - name: a
    protocol: HTTPS
    port: 443
    hostname: a.x.org
    tls: {certificateRefs: [{name: tls}]}
    allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {team: shop}}}}
---
kind: Secret
metadata: {namespace: edge, name: tls, labels: {certificate: a.x.org}}
---
kind: HTTPRoute
metadata: {namespace: stranger, name: site}
spec:
  parentRefs: [{namespace: edge, name: public, sectionName: http}]
  hostnames: [a.x.org, '*.x.org']
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Case
name: nobody owns the host
---
kind: HTTPRoute
metadata: {namespace: edge, name: redirect}
spec:
  parentRefs: [{name: public, sectionName: http}]
  rules: [{filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]}]
---
kind: Case
name: shop comes second
---
kind: HTTPRoute
metadata: {namespace: shop, name: site}
spec:
  parentRefs: [{namespace: edge, name: public}]
  hostnames: [a.x.org]
  rules: [{backendRefs: [{name: web, port: 80}]}]
---
kind: Case
name: an Ingress is not restricted
---
kind: Ingress
metadata: {namespace: blog, name: site}
spec:
  defaultBackend: {service: {name: web, port: {number: 80}}}
  rules: [{host: a.x.org}]
---
kind: Case
name: the host is assigned to the stranger
---
kind: Options
gatewayAPI: {class: holdfast}
tenants: {hostOwners: {a.x.org: stranger}}
---
kind: Case
name: the host is shared
---
kind: Options
gatewayAPI: {class: holdfast}
tenants: {sharedHosts: [a.x.org]}
