apiVersion: flagger.app/v1beta1
kind: Canary
metadata: {name: store, namespace: team}
spec:
  provider: gatewayapi:v1
  targetRef: {apiVersion: apps/v1, kind: Deployment, name: store}
  service:
    port: 80
    targetPort: 8000
    hosts: [team-store.example]
    gatewayRefs:
    - {namespace: web, name: stores, sectionName: https}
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
