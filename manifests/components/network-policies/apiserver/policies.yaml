# Ingress is open to all addresses, because a NetworkPolicy cannot select control plane nodes. The
# aggregator authenticates with its client certificate.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: holdfast-apiserver
  namespace: holdfast-system
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: holdfast-apiserver
  policyTypes: [Ingress, Egress]
  ingress:
  - ports:
    - port: https
  egress:
  # kube-apiserver, on the ports that common distributions use, and DNS.
  - ports:
    - port: 443
    - port: 2040
    - port: 6443
    - port: 8443
    - port: 16443
  - ports:
    - port: 53
      protocol: UDP
    - port: 53
