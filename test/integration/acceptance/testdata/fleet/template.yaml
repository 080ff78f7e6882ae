apiVersion: haproxy-haptic.org/v1alpha1
kind: HAProxyTemplateConfig
metadata:
  name: edge
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: holdfast-proxy
  watchedResources:
    inputs:
      apiVersion: v1
      resources: configmaps
      fieldSelector: metadata.name=inputs
    certificates:
      apiVersion: v1
      resources: secrets
      fieldSelector: metadata.name=web-tls
  # Each test serves this resource and patches in its URL. Its content is not stored, so a new
  # leader cannot render while the resource is unreachable.
  httpResources:
    source:
      url: http://127.0.0.1
      interval: 1s
      timeout: 1s
      critical: true
      retain: false
      maxBytes: 1024
  maps:
    hosts.map:
      template: |
        x.example host-x
  files:
    503.http:
      template: |
        HTTP/1.1 503 Service Unavailable
        Content-Type: text/plain
        Cache-Control: no-cache
        Connection: close

        no server
  sslCertificates:
    web.pem:
      template: |
        {{- $secret := required "Secret web-tls is missing" (first (resources "certificates")) -}}
        {{ index $secret.data "tls.crt" | b64dec }}
        {{- index $secret.data "tls.key" | b64dec }}
  haproxyConfig:
    template: |
      {{- $inputs := required "ConfigMap inputs is missing" (first (resources "inputs")) }}
      global
          default-path config
          log stdout format raw local0
          maxconn 500
          hard-stop-after 10s
          ssl-default-bind-options ssl-min-ver TLSv1.2

      defaults
          mode http
          timeout connect 5s
          timeout client 30s
          timeout server 30s
          errorfile 503 {{ filePath "503.http" }}

      frontend status
          bind "${POD_IP}:8404"
          http-request return status 200 content-type text/plain string ok if { path /healthz }
          http-request return status 200 content-type text/plain string ready if { path /ready }
          http-request return status 404

      frontend web
          bind "${POD_IP}:8080"
          bind "${POD_IP}:8443" ssl crt {{ certPath "web.pem" }}
          http-request set-var(txn.backend) req.hdr(host),field(1,:),lower,map({{ mapPath "hosts.map" }},no-such-host)
          use_backend %[var(txn.backend)]

      {{ backend (dict
          "name" "spare"
          "mode" "http"
          "balance" "roundrobin"
          "options" (list "option forwardfor")
          "servers" (list (dict "name" "spare-1" "address" "192.0.2.1" "port" 80))
      ) }}

      backend host-x
          http-request return status 200 content-type text/plain string "host X, release {{ $inputs.data.release }}"

      backend no-such-host
          http-request return status 404 content-type text/plain string {{ printf "no such host, says %s" (http "source") | quote }}
  controller:
    leaderElection:
      leaseDuration: 12s
      renewDeadline: 9s
      retryPeriod: 1s
  dataplane:
    minDeploymentInterval: 1s
    driftPreventionInterval: 30s
    configPublishInterval: 1s
