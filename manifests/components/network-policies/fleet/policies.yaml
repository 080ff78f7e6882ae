# Only the controllers and the recovery controller can reach the agents. HAProxy's traffic and health
# ports are open to all clients.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: holdfast-proxy
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: holdfast-proxy
  policyTypes: [Ingress]
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: holdfast-controller
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: holdfast-recovery
    ports:
    - port: 9444
  - ports:
    - port: 8080
    - port: 8443
    - port: 8404
  # The metrics name backends and Ingresses, so only Prometheus can read them. The Prometheus
  # operator sets this label.
  - from:
    - namespaceSelector: {}
      podSelector:
        matchLabels:
          app.kubernetes.io/name: prometheus
    ports:
    - port: 8405
    - port: 9445
---
# Allows kubelet probes and Prometheus scrapes only.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: holdfast-controller
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: holdfast-controller
  policyTypes: [Ingress]
  ingress:
  - ports:
    - port: 8081
---
# Allows kubelet probes and Prometheus scrapes only.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: holdfast-recovery
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: holdfast-recovery
  policyTypes: [Ingress]
  ingress:
  - ports:
    - port: 8081
