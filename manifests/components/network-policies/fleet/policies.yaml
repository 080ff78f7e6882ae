# Only the controllers and the recovery controller can reach the agents. HAProxy's traffic and health
# ports are open to all clients. The metrics name all tenants, so their ports are closed until
# components/monitoring opens them.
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
