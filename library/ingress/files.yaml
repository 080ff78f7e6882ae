maps:
  # Maps each host or wildcard to the backend for requests that match none of its paths.
  # A host that has only ACME challenges has a row for each of them instead.
  hosts.map:
    template: |
      {{ (ingress).Map "sites" }}
  # These two map host and path to a backend. Prefixes that match whole segments end with a slash.
  exact.map:
    template: |
      {{ (ingress).Map "exact" }}
  prefix.map:
    template: |
      {{ (ingress).Map "string-prefix" }}
  # The paths of hosts with regular expressions. A request is compared with the rows of only one map.
  regex-0.map: {template: "{{ (ingress).Map `regex-0` }}\n"}
  regex-1.map: {template: "{{ (ingress).Map `regex-1` }}\n"}
  regex-2.map: {template: "{{ (ingress).Map `regex-2` }}\n"}
  regex-3.map: {template: "{{ (ingress).Map `regex-3` }}\n"}
  regex-4.map: {template: "{{ (ingress).Map `regex-4` }}\n"}
  regex-5.map: {template: "{{ (ingress).Map `regex-5` }}\n"}
  regex-6.map: {template: "{{ (ingress).Map `regex-6` }}\n"}
  regex-7.map: {template: "{{ (ingress).Map `regex-7` }}\n"}
  # The paths, the regular expressions and the HTTPS listeners of the Gateways. These exist only with gatewayAPI.
  holdfast.gateway-paths.map: {template: "{{ (ingress).Map `gateway-paths` }}\n"}
  holdfast.gateway-expressions-0.map: {template: "{{ (ingress).Map `gateway-expressions-0` }}\n"}
  holdfast.gateway-expressions-1.map: {template: "{{ (ingress).Map `gateway-expressions-1` }}\n"}
  holdfast.gateway-expressions-2.map: {template: "{{ (ingress).Map `gateway-expressions-2` }}\n"}
  holdfast.gateway-expressions-3.map: {template: "{{ (ingress).Map `gateway-expressions-3` }}\n"}
  holdfast.gateway-expressions-4.map: {template: "{{ (ingress).Map `gateway-expressions-4` }}\n"}
  holdfast.gateway-expressions-5.map: {template: "{{ (ingress).Map `gateway-expressions-5` }}\n"}
  holdfast.gateway-expressions-6.map: {template: "{{ (ingress).Map `gateway-expressions-6` }}\n"}
  holdfast.gateway-expressions-7.map: {template: "{{ (ingress).Map `gateway-expressions-7` }}\n"}
  holdfast.gateway-listeners.map: {template: "{{ (ingress).Map `gateway-listeners` }}\n"}
  # The route for the TLS connections of each host with ssl-passthrough. It exists only with tenants.passthroughNamespaces.
  holdfast.passthrough.map: {template: "{{ (ingress).Map `passthrough` }}\n"}
  # The values of annotations, and the networks of source lists.
  settings.map:
    template: |
      {{ (ingress).Map "settings" }}
  sources.map:
    template: |
      {{ (ingress).Map "sources" }}
  # The expressions of auth-tls-match-cn and canary-by-header-pattern.
  subjects.map:
    template: |
      {{ (ingress).Map "subjects" }}
  # The protected paths that other routes must refuse, and the headers that they must remove.
  holdfast.protected-paths.map: {template: "{{ (ingress).Map `protected-paths` }}\n"}
  # The protected expressions and conditions that no other route may pass on to their Service.
  holdfast.protected-matches.map: {template: "{{ (ingress).Map `protected-matches` }}\n"}
  # Hosts that ask for TLS.
  tls.map:
    template: |
      {{- /* The value tells package access whether a host has a redirect to lose. */}}
      {{- $redirects := " yes" }}{{ if (ingress).Defaults.AllowHTTP }}{{ $redirects = " no" }}{{ end }}
      {{- with (ingress).Secure }}{{ join (print $redirects "\n") . }}{{ $redirects }}{{ end }}
files:
  # The message with which HAProxy asks holdfast-auth about a request.
  auth.spoe:
    template: |
      [auth]
      spoe-agent auth
          groups auth
          use-backend holdfast_auth
          # holdfast-auth gives up after 15s. Since HAProxy 3.1, only the first timeout applies.
          timeout processing 20s
          timeout hello 5s
          timeout idle 30s
      spoe-group auth
          messages request
      spoe-message request
          args ingress=var(txn.route),field(5,|) policy=var(req.policy)
          args site=var(txn.site) host=var(txn.host) method=method,concat() uri=pathq headers=req.hdrs_bin
          args peer=src,concat() client=var(txn.client),concat()
  trusted-proxies.txt:
    template: |
      {{ .ingress.listeners.trustedProxies | join "\n" }}
  # The crt-list: each certificate with its SNI filters.
  certificates.txt:
    template: |
      {{ (ingress).Certificates | join "\n" }}
