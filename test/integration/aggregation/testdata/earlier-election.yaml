# Earlier charts contained these objects.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: holdfast-apiserver
  labels: {app.kubernetes.io/name: holdfast-apiserver}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: holdfast-apiserver-active
  labels: {kubernetes.io/service-name: holdfast-apiserver, endpointslice.kubernetes.io/managed-by: holdfast-apiserver}
addressType: IPv4
ports: [{name: https, port: 10250, protocol: TCP}]
