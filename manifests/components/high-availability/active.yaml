# These manifests set none of the fields that the active replica writes, so applying them again is
# harmless. The Lease has a label because Kubernetes does not track managedFields for an object
# that was applied without any fields.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: holdfast-apiserver
  namespace: holdfast-system
  labels:
    app.kubernetes.io/name: holdfast-apiserver
---
# In an IPv6 cluster, patch addressType before the first apply. The field is immutable.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: holdfast-apiserver-active
  namespace: holdfast-system
  labels:
    kubernetes.io/service-name: holdfast-apiserver
    endpointslice.kubernetes.io/managed-by: holdfast-apiserver
  annotations:
    # Flux adds "endpoints: null", so each sync would remove the active replica's address.
    kustomize.toolkit.fluxcd.io/ssa: IfNotPresent
addressType: IPv4
ports:
- name: https
  port: 10250
  protocol: TCP
