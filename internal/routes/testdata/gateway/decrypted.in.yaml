# If a load balancer ends TLS, HTTP on port 443 is the HTTPS listener of its hostname.
kind: Options
gatewayAPI: {class: holdfast}
publish: {addresses: [192.0.2.1]}
listeners: {tlsAtLoadBalancer: true}
---
kind: Gateway
metadata: {namespace: edge, name: public}
spec: {gatewayClassName: holdfast, listeners: [{name: decrypted, protocol: HTTP, port: 443, hostname: a.org}]}
---
kind: Gateway
metadata: {namespace: edge, name: newer}
spec: {gatewayClassName: holdfast, listeners: [{name: https, protocol: HTTPS, port: 443, hostname: a.org, tls: {certificateRefs: [{name: tls}]}}]}
---
kind: HTTPRoute
metadata: {namespace: edge, name: site}
spec: {parentRefs: [{name: public, port: 443}], rules: [{backendRefs: [{name: web, port: 80}]}]}
---
kind: Service
metadata: {namespace: edge, name: web}
spec: {ports: [{port: 80}]}
