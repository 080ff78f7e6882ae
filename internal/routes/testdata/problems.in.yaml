# Each common problem names its field and a fix.
kind: Ingress
metadata:
  namespace: a
  name: a
  annotations:
    nginx.ingress.kubernetes.io/proxy-buffering: 'on'
spec:
  tls: [{secretName: gone}]
  rules:
  - host: 'x.example'
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: absent, port: {number: 80}}}}
      - {path: '/a', pathType: Prefix, backend: {service: {name: web, port: {number: 8080}}}}
      - {path: '/b', pathType: Prefix, backend: {resource: {kind: Bucket, name: b}}}
---
kind: Ingress
metadata:
  namespace: b
  name: b
spec:
  rules:
  - host: 'x.example'
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
  - host: 'y..example'
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
  - host: 'y.example'
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
      - {path: '/.*', pathType: ImplementationSpecific, backend: {service: {name: web, port: {number: 80}}}}
---
kind: Ingress
metadata:
  namespace: b
  name: c
spec:
  rules:
  - host: 'y.example'
    http:
      paths:
      - {path: '/external', pathType: Prefix, backend: {service: {name: external, port: {number: 80}}}}
      - {path: '/', pathType: Prefix, backend: {service: {name: other, port: {number: 80}}}}
  - host: ''
    http:
      paths:
      - {path: '/', pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}
---
kind: Ingress
metadata:
  namespace: b
  name: d
  annotations:
    nginx.ingress.kubernetes.io/configuration-snippet: 'internal;'
spec:
  tls: [{hosts: [z.example]}]
  rules:
  - host: 'z.example'
---
kind: Service
metadata: {namespace: a, name: web}
spec: {ports: [{port: 80}]}
---
kind: Service
metadata: {namespace: b, name: web}
spec: {ports: [{port: 80}]}
---
kind: Service
metadata: {namespace: b, name: other}
spec: {ports: [{port: 80}]}
---
kind: Service
metadata: {namespace: b, name: external}
spec: {type: ExternalName}
