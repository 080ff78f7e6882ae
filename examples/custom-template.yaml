apiVersion: haproxy-haptic.org/v1alpha1
kind: HAProxyTemplateConfig
metadata:
  name: edge
  namespace: edge
spec:
  watchedResources:
    services:
      apiVersion: v1
      resources: services
      namespaces: [examples]
      labelSelector: expose=yes
  rollout:
    # A later edit of this template is rejected if the first proxy stops listening on this port.
    probes:
    - {name: http, protocol: TCP, port: 8080}
  maps:
    hosts.map:
      template: |
        # The backend of each host.
        {{- range resources "services" }}
        {{ .metadata.name }}.example service_{{ .metadata.name }}
        {{- end }}
  haproxyConfig:
    template: |
      global
          default-path config
          maxconn 5000

      defaults
          mode http
          timeout connect 5s
          timeout client 60s
          timeout server 60s

      # The pods' readiness and liveness probes use this port.
      frontend status
          bind "${POD_IP}:8404"
          http-request return status 200 if { path /ready /healthz }

      frontend web
          bind "${POD_IP}:8080"
          # kubectl port-forward connects to this address.
          bind 127.0.0.1:8080
          http-request set-var(txn.backend) req.hdr(host),host_only,map({{ mapPath "hosts.map" }})
          http-request return status 404 unless { var(txn.backend) -m found }
          use_backend %[var(txn.backend)]

      {{- range resources "services" }}
      {{- $service := dict "namespace" .metadata.namespace "name" .metadata.name "port" 80 }}
      {{ backend (dict "name" (print "service_" .metadata.name) "service" $service) }}
      {{- end }}
