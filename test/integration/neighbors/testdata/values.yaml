certificates: cert-manager
gatewayAPI: {enabled: true}
monitoring: {enabled: true}
networkPolicy:
  metricsFrom:
  - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
apiserver: {replicaCount: 1}
proxy: {preStopSleepSeconds: 1}
spec:
  ingress:
    gatewayAPI: {gateways: ["web/*", "examples/*"]}
    listeners: {addresses: ["${POD_IP}"]}
  # As in the demo, a new leader cannot render without the block list.
  httpResources:
    blocklist: {url: "http://10.96.0.80/denied.txt", interval: 5s, critical: true, retain: false}
  maps:
    denied.map:
      template: |
        {{- range addresses "blocklist" }}
        {{ . }} denied
        {{- end }}
