apiVersion: haproxy-haptic.org/v1alpha1
kind: HAProxyTemplateConfig
metadata:
  name: edge
  namespace: edge
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: holdfast-proxy
  watchedResources:
    services:
      apiVersion: v1
      resources: services
      namespaces: [web]
    endpoints:
      apiVersion: discovery.k8s.io/v1
      resources: endpointslices
      namespaces: [web]
      indexBy:
        - metadata.labels['kubernetes\.io/service-name']
    # Watch only this Secret, because the controller caches every watched object.
    certificates:
      apiVersion: v1
      resources: secrets
      namespaces: [web]
      fieldSelector: metadata.name=web-tls
  # Blocked addresses, one per line. The list is critical: keeping the old
  # configuration is better than rendering one without it.
  httpResources:
    blocklist:
      url: http://10.96.0.80/denied.txt
      interval: 5s
      timeout: 2s
      critical: true
      maxBytes: 65536
  templateSnippets:
    # servers lists the ready addresses of a Service's port, sorted so that
    # the result does not depend on the order of the EndpointSlices.
    servers:
      template: |
        {{- $found := dict }}
        {{- range lookup "endpoints" .service }}
          {{- $port := 0 }}
          {{- range (get . "ports" | default list) }}
            {{- if or (eq (get . "name") $.port) (eq $port 0) }}{{ $port = .port }}{{ end }}
          {{- end }}
          {{- range (get . "endpoints" | default list) }}
            {{- $conditions := get . "conditions" | default dict }}
            {{- if ne (get $conditions "ready") false }}
              {{- range .addresses }}
                {{- $_ := set $found . (dict "address" . "port" $port) }}
              {{- end }}
            {{- end }}
          {{- end }}
        {{- end }}
        {{- range $address := keys $found }}
        - name: {{ printf "srv-%s" ($address | replace "." "-" | replace ":" "-") }}
          address: {{ $address | quote }}
          port: {{ (index $found $address).port }}
        {{- end }}
  maps:
    hosts.map:
      template: |
        # host, backend
        {{- range .hosts }}
        {{ .host }} {{ .service }}
        {{- end }}
  files:
    503.http:
      template: |
        HTTP/1.1 503 Service Unavailable
        Content-Type: text/html
        Cache-Control: no-cache
        Connection: close

        <html><body><h1>503</h1><p>{{ .siteName }} has no server for this host right now.</p></body></html>
  sslCertificates:
    web.pem:
      template: |
        {{- $secret := required "Secret web/web-tls is missing" (resource "certificates" "web" "web-tls") -}}
        {{ index $secret.data "tls.crt" | b64dec }}
        {{- index $secret.data "tls.key" | b64dec }}
  haproxyConfig:
    template: |
      global
          default-path config
          log stdout format raw local0
          maxconn 2000
          hard-stop-after 30s
          ssl-default-bind-options ssl-min-ver TLSv1.2

      defaults
          mode http
          log global
          option httplog
          option dontlognull
          timeout connect 5s
          timeout client 30s
          timeout server 30s
          errorfile 503 {{ filePath "503.http" }}

      frontend status
          bind "${POD_IP}:8404"
          option dontlog-normal
          http-request return status 200 content-type text/plain string ok if { path /healthz }
          http-request return status 200 content-type text/plain string ready if { path /ready }
          http-request return status 404

      frontend web
          bind "${POD_IP}:8080"
          bind "${POD_IP}:8443" ssl crt {{ certPath "web.pem" }}
          {{- range addresses "blocklist" }}
          http-request deny if { src {{ . }} }
          {{- end }}
          http-request set-var(txn.backend) req.hdr(host),field(1,:),lower,map({{ mapPath "hosts.map" }},no_such_host)
          use_backend %[var(txn.backend)]
          default_backend no_such_host

      {{- /* Two hosts may share a Service: each is one backend. */}}
      {{- $hosts := dict }}
      {{- range .hosts }}
        {{- $_ := set $hosts .service (append (get $hosts .service | default list) .host) }}
      {{- end }}
      {{- range $name := keys $hosts }}
      {{- $service := required (printf "Service web/%s is missing" $name) (resource "services" "web" $name) }}
      {{- $port := first $service.spec.ports }}

      {{ backend (dict
          "name" $name
          "comments" (list (printf "Service web/%s for %s" $name (get $hosts $name | join ", ")))
          "mode" "http"
          "balance" "roundrobin"
          "options" (list "option forwardfor" "http-response set-header X-Served-By holdfast")
          "servers" (include "servers" (dict "service" $name "port" (get $port "name")) | fromYaml)
      ) }}
      {{- end }}

      backend no_such_host
          http-request return status 404 content-type text/plain string "no such host\n"
  templatingSettings:
    extraContext:
      siteName: Holdfast demo
      hosts:
        - host: shop.example
          service: shop
        - host: blog.example
          service: blog
  controller:
    leaderElection:
      leaseDuration: 15s
      renewDeadline: 10s
      retryPeriod: 2s
  dataplane:
    minDeploymentInterval: 1s
    driftPreventionInterval: 30s
    configPublishInterval: 2s
