# An earlier entry wins a conflict, even against an older Gateway. Only its name admits a Gateway that asks for a load balancer.
kind: Options
gatewayAPI: {class: holdfast, gateways: [edge/newer, "*", edge/named, edge/parameters]}
publish: {addresses: [192.0.2.1]}
---
kind: Gateway
metadata: {namespace: edge, name: older}
spec: {gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80, hostname: a.org}]}
---
kind: Gateway
metadata: {namespace: edge, name: newer}
spec: {gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80, hostname: a.org}]}
---
kind: Gateway
metadata: {namespace: shop, name: azure, annotations: {service.beta.kubernetes.io/azure-load-balancer-internal: "true"}}
spec: {gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80, hostname: b.org}]}
---
kind: Gateway
metadata: {namespace: edge, name: google, annotations: {networking.gke.io/load-balancer-type: Internal}}
spec: {gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80, hostname: c.org}]}
---
kind: Gateway
metadata: {namespace: shop, name: public, annotations: {service.beta.kubernetes.io/azure-load-balancer-internal: "false", alb.ingress.kubernetes.io/scheme: internet-facing}}
spec: {gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80, hostname: d.org}]}
---
kind: Gateway
metadata: {namespace: edge, name: named, annotations: {service.beta.kubernetes.io/azure-load-balancer-internal: "true"}}
spec: {gatewayClassName: holdfast, infrastructure: {annotations: {a: b}}, listeners: [{name: http, protocol: HTTP, port: 80, hostname: e.org}]}
---
kind: Gateway
metadata: {namespace: edge, name: parameters}
spec: {gatewayClassName: holdfast, infrastructure: {parametersRef: {group: a, kind: b, name: c}}, listeners: [{name: http, protocol: HTTP, port: 80, hostname: f.org}]}
