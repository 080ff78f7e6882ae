# A policy closes its targets in its own namespace, unless they waive it. Only the routes "open" and "waived" are served.
kind: Options
gatewayAPI: {class: holdfast}
publish: {addresses: [192.0.2.1]}
---
kind: Gateway
metadata: {namespace: shop, name: public, annotations: {haproxy-haptic.org/ignore-policies: TrafficPolicy/all}}
spec: {gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80}, {name: listener, protocol: HTTP, port: 80, hostname: listener.org}]}
---
kind: Gateway
metadata: {namespace: shop, name: mesh}
spec: {gatewayClassName: holdfast, listeners: [{name: pods, protocol: HTTP, port: 80, hostname: pods.org}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: open}
spec: {parentRefs: [{name: public}], hostnames: [open.org], rules: [{backendRefs: [{name: web, port: 80}]}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: named, annotations: {haproxy-haptic.org/ignore-policies: SecurityPolicy/other}}
spec: {parentRefs: [{name: public}], hostnames: [named.org], rules: [{backendRefs: [{name: web, port: 80}]}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: waived, annotations: {haproxy-haptic.org/ignore-policies: SecurityPolicy/login}}
spec: {parentRefs: [{name: public}], hostnames: [waived.org], rules: [{backendRefs: [{name: plain, port: 80}]}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: labeled, labels: {sso: "yes"}}
spec: {parentRefs: [{name: public}], hostnames: [labeled.org], rules: [{backendRefs: [{name: web, port: 80}]}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: listener, annotations: {haproxy-haptic.org/ignore-policies: SecurityPolicy/login}}
spec: {parentRefs: [{name: public}], hostnames: [listener.org], rules: [{backendRefs: [{name: web, port: 80}]}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: pods}
spec: {parentRefs: [{name: mesh}], hostnames: [pods.org], rules: [{backendRefs: [{name: web, port: 80}]}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: tls}
spec: {parentRefs: [{name: public}], hostnames: [tls.org], rules: [{backendRefs: [{name: tls, port: 80}]}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: firewall}
spec: {parentRefs: [{name: public}], hostnames: [firewall.org], rules: [{backendRefs: [{name: web, port: 80}]}]}
---
kind: EnvoyExtensionPolicy
metadata: {namespace: shop, name: coraza}
spec: {targetRefs: [{kind: HTTPRoute, name: firewall}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: armor}
spec: {parentRefs: [{name: public}], hostnames: [armor.org], rules: [{backendRefs: [{name: armor, port: 80}]}]}
---
kind: GCPBackendPolicy
metadata: {namespace: shop, name: armor}
spec: {targetRef: {kind: Service, name: armor}}
---
kind: Service
metadata: {namespace: shop, name: armor}
spec: {ports: [{port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: web}
spec: {ports: [{port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: tls}
spec: {ports: [{port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: plain, annotations: {haproxy-haptic.org/ignore-policies: BackendTLSPolicy/verify}}
spec: {ports: [{port: 80}]}
---
kind: SecurityPolicy
metadata: {namespace: shop, name: login}
spec: {targetRefs: [{kind: HTTPRoute, name: named}, {kind: HTTPRoute, name: waived}, {kind: GRPCRoute, name: open}, {kind: Gateway, name: public, sectionName: listener}]}
---
kind: SecurityPolicy
metadata: {namespace: shop, name: sso, labels: {state: held}}
spec: {targetSelectors: [{kind: HTTPRoute, matchLabels: {sso: "yes"}}]}
---
kind: SecurityPolicy
metadata: {namespace: other, name: foreign}
spec: {targetRef: {kind: HTTPRoute, namespace: shop, name: open}}
---
kind: TrafficPolicy
metadata: {namespace: shop, name: all}
spec: {targetRefs: [{kind: Gateway, name: public}]}
---
kind: AuthorizationPolicy
metadata: {namespace: shop, name: waypoint}
spec: {targetRefs: [{kind: Service, name: web}]}
---
kind: AuthorizationPolicy
metadata: {namespace: shop, name: pods}
spec: {selector: {matchLabels: {gateway.networking.k8s.io/gateway-name: mesh}}}
---
kind: BackendTLSPolicy
metadata: {namespace: shop, name: verify}
spec: {targetRefs: [{kind: Service, name: tls}, {kind: Service, name: plain}]}
