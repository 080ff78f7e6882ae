# The template for the benchmarks. No controller serves it. The configuration and all five files
# depend on the generation, so checkpoints share no objects. The number of rules sets the
# configuration size.
apiVersion: haproxy-haptic.org/v1alpha1
kind: HAProxyTemplateConfig
metadata:
  name: bench
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: nothing-has-this-label
  maps:
    hosts.map:
      template: |
        # generation {{ .generation }}
        {{- range $i := until (int .backends) }}
        {{ printf "host-%05d.example app-%05d" $i $i }}
        {{- end }}
    paths.map:
      template: |
        # generation {{ .generation }}
        {{- range $i := until 16 }}
        {{ printf "/path-%05d app-%05d" $i $i }}
        {{- end }}
  files:
    503.http:
      template: |
        HTTP/1.1 503 Service Unavailable
        Content-Type: text/html
        Cache-Control: no-cache
        Connection: close

        <html><body><h1>503</h1><p>Generation {{ .generation }} has no server right now.</p></body></html>
    blocklist.acl:
      template: |
        # generation {{ .generation }}
        {{- range $i := until (int .blocked) }}
        {{ printf "203.0.113.%d/32 # rule %08d of generation %08d" (mod $i 256) $i (int $.generation) }}
        {{- end }}
  sslCertificates:
    # Filler with the size of a certificate, chain and key. It is not a valid certificate.
    site.pem:
      template: |
        -----BEGIN BENCHMARK-----
        {{- range $i := until 32 }}
        {{ printf "%d of %d" $i (int $.generation) | sha512sum | trunc 64 }}
        {{- end }}
        -----END BENCHMARK-----
  haproxyConfig:
    template: |
      global
          default-path config
          log stdout format raw local0
          maxconn 2000

      defaults
          mode http
          log global
          timeout connect 5s
          timeout client 30s
          timeout server 30s
          errorfile 503 {{ filePath "503.http" }}

      # generation {{ printf "%08d" (int .generation) }}
      frontend web
          bind "${POD_IP}:8443" ssl crt {{ certPath "site.pem" }}
          http-request deny if { src -f {{ filePath "blocklist.acl" }} }
          http-request set-header X-Path %[path,map_beg({{ mapPath "paths.map" }},none)]
          use_backend %[req.hdr(host),field(1,:),lower,map({{ mapPath "hosts.map" }},no_such_host)]
      {{- range $i := until (int .rules) }}
          {{ printf "http-request deny deny_status 403 if { path_beg /retired/%06d }" $i }}
      {{- end }}

      {{- range $i := until (int .backends) }}

      {{ backend (dict
          "name" (printf "app-%05d" $i)
          "comments" (list (printf "Service web/app-%05d" $i))
          "mode" "http"
          "balance" "roundrobin"
          "options" (list "option forwardfor" "http-response set-header X-Served-By holdfast")
          "servers" (list
              (dict "name" "one" "address" (printf "10.1.%d.%d" (div $i 250) (add 1 (mod $i 250))) "port" 8080)
              (dict "name" "two" "address" (printf "10.2.%d.%d" (div $i 250) (add 1 (mod $i 250))) "port" 8080))
      ) }}
      {{- end }}

      backend no_such_host
          http-request return status 404
