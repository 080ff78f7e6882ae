# A Gateway that only carries ListenerSets has the address, although its own listener is a placeholder.
kind: Options
gatewayAPI: {class: holdfast}
publish: {addresses: [192.0.2.1]}
---
kind: Gateway
metadata: {namespace: edge, name: carrier}
spec:
  gatewayClassName: holdfast
  allowedListeners: {namespaces: {from: All}}
  listeners: [{name: placeholder, protocol: example.com/none, port: 1}]
---
kind: ListenerSet
metadata: {namespace: shop, name: site}
spec: {parentRef: {namespace: edge, name: carrier}, listeners: [{name: http, protocol: HTTP, port: 80, hostname: shop.org}]}
---
kind: Gateway
metadata: {namespace: edge, name: without-sets}
spec: {gatewayClassName: holdfast, listeners: [{name: ssh, protocol: TCP, port: 22}]}
