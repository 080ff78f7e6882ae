# The objects of a small cluster with two tenants. The test generates the certificates.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: shop, namespace: shop, creationTimestamp: "2026-01-02T00:00:00Z"}
spec:
  ingressClassName: holdfast
  tls:
  - {hosts: [shop.example.org], secretName: shop-tls}
  rules:
  - host: shop.example.org
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: shop, port: {name: http}}}}
      - {path: /api, pathType: Prefix, backend: {service: {name: api, port: {number: 8080}}}}
      - {path: /api/v2/, pathType: Prefix, backend: {service: {name: api-v2, port: {number: 8080}}}}
      - {path: /health, pathType: Exact, backend: {service: {name: api, port: {number: 8080}}}}
---
# Newer than the Ingress above, so it cannot take over the root path.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: an-intruder, namespace: blog, creationTimestamp: "2026-03-01T00:00:00Z"}
spec:
  ingressClassName: holdfast
  rules:
  - host: Shop.example.org
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: blog, port: {number: 80}}}}
      - {path: "/two words", pathType: ImplementationSpecific, backend: {service: {name: blog, port: {number: 80}}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: blog
  namespace: blog
  creationTimestamp: "2026-02-01T00:00:00Z"
  annotations: {kubernetes.io/ingress.class: holdfast}
spec:
  defaultBackend: {service: {name: blog, port: {number: 80}}}
  tls:
  - {hosts: ["*.blog.example.org"], secretName: blog-tls}
  - {hosts: [broken.blog.example.org], secretName: broken-tls}
  - {hosts: [absent.blog.example.org], secretName: absent-tls}
  rules:
  - host: "*.blog.example.org"
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: blog, port: {number: 80}}}}
  - http:
      paths:
      - {path: /status, pathType: Exact, backend: {service: {name: gone, port: {number: 80}}}}
---
# Has another IngressClass, so it is not served.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: other, namespace: blog, creationTimestamp: "2025-01-01T00:00:00Z"}
spec:
  ingressClassName: nginx
  rules:
  - host: other.example.org
    http:
      paths:
      - {path: /, pathType: Prefix, backend: {service: {name: blog, port: {number: 80}}}}
---
apiVersion: v1
kind: Service
metadata: {name: shop, namespace: shop}
spec: {ports: [{name: http, port: 80, targetPort: 8000}, {name: metrics, port: 9090}]}
---
apiVersion: v1
kind: Service
metadata: {name: api, namespace: shop}
spec: {ports: [{name: web, port: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: api-v2, namespace: shop}
spec: {ports: [{name: web, port: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: blog, namespace: blog}
spec: {ports: [{port: 80}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: shop-b, namespace: shop, labels: {kubernetes.io/service-name: shop}}
addressType: IPv4
ports: [{name: metrics, port: 9090}, {name: http, port: 8000}]
endpoints:
- {addresses: [10.244.0.7], conditions: {ready: true}}
- {addresses: [10.244.0.8], conditions: {ready: false}}
- {addresses: [10.244.0.5], conditions: {}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: shop-a, namespace: shop, labels: {kubernetes.io/service-name: shop}}
addressType: IPv6
ports: [{name: http, port: 8000}]
endpoints:
- {addresses: ["fd00::7"], conditions: {ready: true}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: api-a, namespace: shop, labels: {kubernetes.io/service-name: api}}
addressType: IPv4
ports: [{name: web, port: 8081}]
endpoints:
- {addresses: [10.244.0.9], conditions: {ready: true}}
---
# A Service of the same name in another namespace is another Service.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: api-a, namespace: blog, labels: {kubernetes.io/service-name: api}}
addressType: IPv4
ports: [{name: web, port: 8081}]
endpoints:
- {addresses: [10.244.0.99], conditions: {ready: true}}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: blog-a, namespace: blog, labels: {kubernetes.io/service-name: blog}}
addressType: IPv4
ports: [{name: "", port: 8000}]
endpoints:
- {addresses: [10.244.0.6], conditions: {ready: true}}
