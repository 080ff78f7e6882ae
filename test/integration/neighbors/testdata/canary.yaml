apiVersion: flagger.app/v1beta1
kind: Canary
metadata: {name: store, namespace: web}
spec:
  provider: nginx
  targetRef: {apiVersion: apps/v1, kind: Deployment, name: store}
  ingressRef: {apiVersion: networking.k8s.io/v1, kind: Ingress, name: storefront}
  service: {port: 80, targetPort: 8000}
  analysis:
    interval: 10s # Flagger's minimum
    threshold: 3
    stepWeight: 25
    maxWeight: 50
    metrics:
    - name: success-rate
      templateRef: {name: holdfast-success-rate}
      thresholdRange: {min: 99}
      interval: 20s
    - name: latency
      templateRef: {name: holdfast-latency}
      thresholdRange: {min: 1, max: 10000} # the minimum detects a result in seconds
      interval: 20s
