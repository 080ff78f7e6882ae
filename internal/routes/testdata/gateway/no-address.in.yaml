# A ListenerSet is not Programmed until its Gateway has an address.
kind: Options
gatewayAPI: {class: holdfast}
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
