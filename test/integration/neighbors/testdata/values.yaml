certificates: cert-manager
monitoring: {enabled: true}
apiserver: {replicaCount: 1}
proxy: {preStopSleepSeconds: 1}
ingress:
  extraContext:
    listenAddresses: ["${POD_IP}"]
  spec:
    # As in the demo, a new leader cannot render without the block list.
    httpResources:
      blocklist: {url: "http://10.96.0.80/denied.txt", interval: 5s, critical: true, retain: false}
    maps:
      denied.map:
        template: |
          {{- range addresses "blocklist" }}
          {{ . }} denied
          {{- end }}
