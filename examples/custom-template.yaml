# This template uses no Ingresses. It serves each Service with the label expose=yes under the host NAME.example.
#
# To try it, first do the setup in README.md. Use the demo or a test cluster, because the fleet stops serving its
# Ingresses. Save the current template, and replace it:
#
#   $ spec=$(kubectl -n edge get haproxytemplateconfig edge -o jsonpath='{.spec}')
#   $ printf '[{"op": "replace", "path": "/spec", "value": %s}]' "$spec" > undo.json
#   $ kubectl -n examples label service hello expose=yes
#   $ kubectl replace -f examples/custom-template.yaml
#
# If the fleet serves Ingresses, as the demo does, Holdfast refuses the new template because it would remove too many
# routes or certificates. kubectl retained status -n edge shows the refusal. In that case, confirm that you intend the
# loss:
#
#   $ kubectl -n edge wait haproxytemplateconfig/edge --for=jsonpath='{.status.override}'
#   $ id=$(kubectl -n edge get haproxytemplateconfig edge -o jsonpath='{.status.override}')
#   $ kubectl -n edge annotate --overwrite haproxytemplateconfig edge haproxy-haptic.org/override=$id
#
# Wait until the proxies run the template:
#
#   $ kubectl -n edge wait haproxytemplateconfig/edge --for=condition=Ready --timeout=2m
#
# The Service hello has the label, and hello-v2 does not:
#
#   $ curl -sS -H 'Host: hello.example' http://127.0.0.1:8080/
#   $ curl -sS -H 'Host: hello-v2.example' http://127.0.0.1:8080/ -o /dev/null -w '%{http_code}\n'
#   hello from v1 at /
#   404
#
# Restore the previous template. If the cluster has no Ingresses, this removes the last route, so confirm it in the
# same way after the first command:
#
#   $ kubectl -n edge patch haproxytemplateconfig edge --type=json --patch-file undo.json
#   $ kubectl -n edge wait haproxytemplateconfig/edge --for=condition=Ready --timeout=2m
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
