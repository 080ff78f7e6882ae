# The API server's /metrics endpoint requires authorization. Prometheus gets a token that has only
# that permission.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: holdfast-apiserver
  namespace: holdfast-system
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: holdfast-apiserver
  podMetricsEndpoints:
  - port: https
    scheme: https
    tlsConfig:
      serverName: holdfast-apiserver.holdfast-system.svc
      ca:
        secret:
          name: holdfast-apiserver-serving
          key: ca.crt
    authorization:
      credentials:
        name: holdfast-metrics
        key: token
---
apiVersion: v1
kind: Secret
metadata:
  name: holdfast-metrics
  namespace: holdfast-system
  annotations:
    kubernetes.io/service-account.name: holdfast-metrics
type: kubernetes.io/service-account-token
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: holdfast-metrics
  namespace: holdfast-system
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-metrics
rules:
- nonResourceURLs: [/metrics]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: holdfast-metrics
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: holdfast-metrics
subjects:
- kind: ServiceAccount
  name: holdfast-metrics
  namespace: holdfast-system
