# Only the owner of a host adds an alias, and only for a name that is free or its own. No value closes a route.
kind: Options
gatewayAPI: {class: holdfast}
---
kind: Case
name: a stranger names the host
---
kind: Ingress
metadata:
  namespace: shop
  name: site
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/'}]}}
---
kind: Ingress
metadata:
  namespace: other
  name: site
  annotations:
    nginx.ingress.kubernetes.io/server-alias: 'evil.y.org'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/other'}]}}
---
kind: Case
name: the name is assigned to another namespace
---
kind: Options
gatewayAPI: {class: holdfast}
tenants: {hostOwners: {'*.y.org': other}}
---
kind: Ingress
metadata:
  namespace: shop
  name: site
  annotations:
    nginx.ingress.kubernetes.io/server-alias: 'shop.y.org'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/'}]}}
---
kind: Case
name: the name is assigned to the namespace
---
kind: Options
gatewayAPI: {class: holdfast}
tenants: {hostOwners: {shop.y.org: shop}}
---
kind: Ingress
metadata:
  namespace: shop
  name: site
  annotations:
    nginx.ingress.kubernetes.io/server-alias: 'shop.y.org'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/'}]}}
---
kind: Case
name: a catch-all of another namespace serves the name
---
kind: Options
gatewayAPI: {class: holdfast}
tenants: {hostlessNamespaces: [other]}
---
kind: Ingress
metadata:
  namespace: other
  name: all
spec:
  rules:
  - {host: '*.y.org', http: {paths: [{path: '/'}]}}
---
kind: Ingress
metadata:
  namespace: shop
  name: site
  annotations:
    nginx.ingress.kubernetes.io/server-alias: 'shop.y.org'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/'}]}}
---
kind: Case
name: a wildcard of the namespace serves the name
---
kind: Ingress
metadata:
  namespace: shop
  name: all
spec:
  rules:
  - {host: '*.y.org', http: {paths: [{path: '/all'}]}}
---
kind: Ingress
metadata:
  namespace: shop
  name: site
  annotations:
    nginx.ingress.kubernetes.io/server-alias: 'shop.y.org'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/'}]}}
---
kind: Case
name: that wildcard has a protection
---
kind: Ingress
metadata:
  namespace: shop
  name: all
  annotations:
    nginx.ingress.kubernetes.io/allowlist-source-range: '10.0.0.0/8'
spec:
  rules:
  - {host: '*.y.org', http: {paths: [{path: '/all'}]}}
---
kind: Ingress
metadata:
  namespace: shop
  name: site
  annotations:
    nginx.ingress.kubernetes.io/server-alias: 'shop.y.org'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/'}]}}
---
kind: Case
name: a shared host
---
kind: Options
gatewayAPI: {class: holdfast}
tenants: {sharedHosts: [shop.x.org]}
---
kind: Ingress
metadata:
  namespace: shop
  name: site
  annotations:
    nginx.ingress.kubernetes.io/server-alias: 'shop.y.org'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/'}]}}
---
kind: Case
name: a shared host that is assigned
---
kind: Options
gatewayAPI: {class: holdfast}
tenants: {sharedHosts: [shop.x.org], hostOwners: {shop.x.org: shop}}
---
kind: Ingress
metadata:
  namespace: shop
  name: site
  annotations:
    nginx.ingress.kubernetes.io/server-alias: 'shop.y.org'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/'}]}}
---
kind: Ingress
metadata:
  namespace: guest
  name: site
  annotations:
    nginx.ingress.kubernetes.io/server-alias: 'evil.y.org'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/guest'}]}}
---
kind: Case
name: several hosts
---
kind: Ingress
metadata:
  namespace: shop
  name: site
  annotations:
    nginx.ingress.kubernetes.io/server-alias: 'shop.y.org, b.x.org'
spec:
  rules:
  - {host: 'b.x.org', http: {paths: [{path: '/b'}]}}
  - {host: 'a.x.org', http: {paths: [{path: '/a'}]}}
---
kind: Case
name: a wildcard host
---
kind: Ingress
metadata:
  namespace: shop
  name: site
  annotations:
    nginx.ingress.kubernetes.io/server-alias: 'x.org'
spec:
  rules:
  - {host: '*.x.org', http: {paths: [{path: '/'}]}}
---
kind: Case
name: unsupported names
---
kind: Ingress
metadata:
  namespace: shop
  name: site
  annotations:
    nginx.ingress.kubernetes.io/server-alias: '~^shop\d+$, *.y.org, 192.0.2.1, Shop.Y.org.'
spec:
  rules:
  - {host: 'shop.x.org', http: {paths: [{path: '/'}]}}
