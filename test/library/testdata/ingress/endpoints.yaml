apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: all, namespace: shop, creationTimestamp: "2026-01-02T00:00:00Z"}
spec:
  ingressClassName: holdfast
  rules:
  - host: a.example
    http:
      paths:
      - {path: /host, pathType: Prefix, backend: {service: {name: hostnet, port: {name: http}}}}
      - {path: /quic, pathType: Prefix, backend: {service: {name: quic, port: {number: 443}}}}
      - {path: /last, pathType: Prefix, backend: {service: {name: last, port: {number: 80}}}}
      - {path: /six, pathType: Prefix, backend: {service: {name: six, port: {number: 80}}}}
---
# Two hostNetwork pods on one node share an IP address, as during a rollout.
apiVersion: v1
kind: Service
metadata: {name: hostnet, namespace: shop}
spec: {ports: [{name: http, port: 80, targetPort: http}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: hostnet-a, namespace: shop, labels: {kubernetes.io/service-name: hostnet}}
addressType: IPv4
ports: [{name: http, port: 8080, protocol: TCP}]
endpoints: [{addresses: [192.0.2.10], conditions: {ready: true}}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: hostnet-b, namespace: shop, labels: {kubernetes.io/service-name: hostnet}}
addressType: IPv4
ports: [{name: http, port: 8081, protocol: TCP}]
endpoints: [{addresses: [192.0.2.10], conditions: {ready: true}}]
---
# HTTP/3 uses the same port number for TCP and UDP.
apiVersion: v1
kind: Service
metadata: {name: quic, namespace: shop}
spec: {ports: [{name: https, port: 443, protocol: TCP}, {name: quic, port: 443, protocol: UDP}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: quic-a, namespace: shop, labels: {kubernetes.io/service-name: quic}}
addressType: IPv4
ports: [{name: https, port: 8443, protocol: TCP}, {name: quic, port: 9443, protocol: UDP}]
endpoints: [{addresses: [192.0.2.20], conditions: {ready: true}}]
---
# The only pod is terminating and still serves.
apiVersion: v1
kind: Service
metadata: {name: last, namespace: shop}
spec: {ports: [{port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: last-a, namespace: shop, labels: {kubernetes.io/service-name: last}}
addressType: IPv4
ports: [{name: "", port: 8000, protocol: TCP}]
endpoints: [{addresses: [192.0.2.30], conditions: {ready: false, serving: true, terminating: true}}]
---
# Two spellings of one address.
apiVersion: v1
kind: Service
metadata: {name: six, namespace: shop}
spec: {ports: [{port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: six-a, namespace: shop, labels: {kubernetes.io/service-name: six}}
addressType: IPv6
ports: [{name: "", port: 8000, protocol: TCP}]
endpoints: [{addresses: ["2001:db8::1"]}, {addresses: ["2001:db8:0:0:0:0:0:1"]}]
