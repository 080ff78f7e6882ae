# BackendTLSPolicies for ports that are not TCP.
kind: Options
gatewayAPI: {class: holdfast}
publish: {addresses: [192.0.2.1]}
---
kind: Gateway
metadata: {namespace: shop, name: public}
spec: {gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80}]}
---
kind: Service
metadata: {namespace: shop, name: dns}
spec: {ports: [{name: http, port: 80}, {name: dns, port: 53, protocol: UDP}]}
---
kind: HTTPRoute
metadata: {namespace: shop, name: dns}
spec: {parentRefs: [{name: public}], hostnames: [dns.org], rules: [{backendRefs: [{name: dns, port: 80}]}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: udp}
spec: {targetRefs: [{group: "", kind: Service, name: dns, sectionName: dns}], validation: {hostname: dns.org, wellKnownCACertificates: System}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata: {namespace: shop, name: mixed}
spec: {targetRefs: [{group: "", kind: Service, name: dns}], validation: {hostname: dns.org, wellKnownCACertificates: System}}
