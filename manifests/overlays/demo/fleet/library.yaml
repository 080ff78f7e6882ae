# The demo's additions to the built-in template: an IP block list, listen addresses for the
# development cluster, and shorter intervals.
apiVersion: haproxy-haptic.org/v1alpha1
kind: HAProxyTemplateConfig
metadata:
  name: edge
  namespace: edge
spec:
  ingress:
    gatewayAPI:
      gateways: [web/public, examples/*]
    listeners:
      # All pods in the development cluster share one network namespace, so each must bind its own
      # address.
      addresses: ["${POD_IP}"]
    tls:
      # Every demo host has a certificate. One file less keeps the tutorials' output short.
      fallbackCertificate: {name: ""}
    requestRules: |
      http-request deny if { src,map_ip({{ mapPath "denied.map" }}) -m found }
  # The block list has one address per line. It is critical: no configuration is rendered without
  # it. It is not retained, so that make demo-outage can show a recovery from the checkpoint.
  httpResources:
    blocklist:
      url: http://10.96.0.80/denied.txt
      interval: 5s
      timeout: 2s
      critical: true
      retain: false
      maxBytes: 65536
  # A map is replaced without a reload.
  maps:
    denied.map:
      template: |
        # denied addresses and networks
        {{- range addresses "blocklist" }}
        {{ . }} denied
        {{- end }}
  controller:
    leaderElection:
      leaseDuration: 15s
      renewDeadline: 10s
      retryPeriod: 2s
  dataplane:
    minDeploymentInterval: 1s
    driftPreventionInterval: 20s
    configPublishInterval: 2s
