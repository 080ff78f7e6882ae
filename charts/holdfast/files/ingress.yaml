# Generated from library/ingress by "make generate". To customize a fleet, edit a copy.
# The Ingress library: a ready-to-use template that serves Ingresses. The "ingress" template
# function computes the routes, and this template prints them. See docs/reference/templating.md for the
# routing rules, and ingress-rights.yaml for the required RBAC.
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
    classes: {apiVersion: networking.k8s.io/v1, resources: ingressclasses}
    ingresses: {apiVersion: networking.k8s.io/v1, resources: ingresses, namespaces: ["*"]}
    # EndpointSlices need no entry: they are streamed to the proxies, or watched with the Services in strict mode.
    services: {apiVersion: v1, resources: services, namespaces: ["*"]}
    # A namespace that is being deleted releases its hosts, even if finalizers keep its Ingresses.
    terminating: {apiVersion: v1, resources: namespaces, fieldSelector: status.phase=Terminating}
    # Watch only TLS Secrets, because the controller caches every watched object in memory.
    certificates: {apiVersion: v1, resources: secrets, namespaces: ["*"], fieldSelector: type=kubernetes.io/tls}
    # The issuer's Secrets have no type, so the line above does not select this one.
    fallback: {apiVersion: v1, resources: secrets, fieldSelector: "metadata.name=holdfast-fallback-certificate,type!=kubernetes.io/tls"}
    # Other Secrets are watched one by one, and only while a served Ingress names them.
    referenced: {apiVersion: v1, resources: secrets, namespaces: ["*"], fieldSelector: "metadata.name=$referenced,type!=kubernetes.io/tls"}
  # A change to this template is rejected if it breaks one of these probes, or one of the kubelet's, on the
  # first pod. If you move a port on purpose, change its probe in the same edit. See docs/concepts/canary.md.
  rollout:
    probes:
    # The listeners get TCP probes, because their responses and certificates depend on the Ingresses.
    - {name: http, protocol: TCP, port: 8080}
    - {name: https, protocol: TCP, port: 8443}
  templatingSettings:
    extraContext:
      ingress:
        class: holdfast
        # The namespace and name of the Secret to serve when a client's SNI matches no other
        # certificate. Use {} for none, not null, which kubectl apply treats as an absent field.
        defaultCertificate: {}
        # The generated certificate that is served if there is no usable default certificate. No
        # client trusts it. With an empty name, the TLS handshake fails instead.
        fallbackCertificate: {namespace: edge, name: holdfast-fallback-certificate}
        # The authentication servers that every namespace may name in auth-url, besides its own.
        authURLs: []
        # The Service whose addresses are written to the status of all served Ingresses.
        publishService: {namespace: edge, name: proxy}
        # Annotations and headers for all Ingresses, and which are locked. See docs/tasks/defaults.md.
        defaults: {}
        # HTML by status code, such as "404", for error responses. See docs/tasks/error-pages.md.
        errorPages: {}
      # The status code for requests above a rate limit.
      rateLimitStatus: 503
      # Responses whose Content-Type starts with one of these, such as text/html, are compressed with gzip.
      compressedTypes: []
      # Clients may use the TLS versions from the lowest to the highest of these.
      tlsVersions: [TLSv1.2, TLSv1.3]
      # The OpenSSL cipher list for TLS 1.2 and older. Empty means ECDHE+AESGCM:ECDHE+CHACHA20, and also
      # ECDHE+AES+SHA1 if tlsVersions has TLSv1.0 or TLSv1.1. See docs/reference/http.md.
      tlsCiphers: ""
      # Listen on all addresses of the pod. Remove "::" if the nodes have no IPv6.
      listenAddresses: [0.0.0.0, "::"]
      # The addresses for probes (port 8404) and metrics (port 8405). Empty means listenAddresses.
      statusAddresses: []
      metricsAddresses: []
      # The ports for traffic. They must match the pods' ports and spec.rollout.probes.
      httpPort: 8080
      httpsPort: 8443
      # IP addresses and CIDRs whose X-Forwarded-* and Forwarded headers are passed on. Source lists
      # then apply to the client that X-Forwarded-For names.
      trustedProxies: []
      # Require a PROXY protocol header on the HTTP and HTTPS ports. Anyone who can connect to them
      # can then claim any client address, so only the load balancer must be able to.
      proxyProtocol: false
      # Log every request to standard output.
      accessLog: true
      # text, json, or an HAProxy log format. See docs/tasks/access-log.md.
      accessLogFormat: text
      # The connection limit of each pod, and how much of it is reserved for health probes.
      maxConnections: 5000
      probeConnections: 200
      # The size limit for the headers of a request or response. Memory per request grows with it.
      maxHeaderBytes: 24576
      # How long a client's connection may be idle between requests. It must exceed the idle timeout
      # of an HTTP load balancer in front of the fleet, so that the load balancer closes first.
      keepAliveSeconds: 65
      # The Strict-Transport-Security header for HTTPS responses that have none, such as "max-age=31536000".
      hsts: ""
      # The path for health checks of load balancers, on the HTTP and HTTPS ports. It does not apply
      # to the hosts of Ingresses. Use "" for none.
      healthPath: /holdfast-healthz
      # Repeat a GET or HEAD request if its pod closes the connection without a response. Every
      # request then gets 3 attempts to reach a pod instead of 11.
      retryUnanswered: false
      # Avoid a pod that keeps failing while the other pods of its Service succeed. See docs/tasks/overload.md.
      outlierDetection: true
      # Values for your own snippets. Any other setting that the library does not know is an error.
      custom: {}
  templateSnippets:
    # Put your own rules for the web frontend here. They run before routing.
    requestRules:
      template: |
        {{- "" -}}
    # The rules that implement annotations are fixed, and read each route's flags and
    # settings from maps, so that an edit needs no reload. See docs/design/route-settings.md.
    has:
      template: |-
        { var(txn.flags) -m sub ,{{ . }}, }
    setting:
      template: |-
        {{ include "owner" . }},concat(|{{ . }}),map_str({{ mapPath "settings.map" }})
    pathSetting:
      template: |-
        var(txn.pathid),concat(|{{ . }}),map_str({{ mapPath "settings.map" }})
    # The last request rules of the frontend. A profile cannot have a filter, so the frontend asks holdfast-auth,
    # and first applies the other protections. The profile responds, so that denials get the route's headers.
    access:
      template: |
        # "allow" skips only the remaining rules of the frontend.
        http-request allow unless { var(txn.route) -m sub ,client, ,client-cert, ,auth, ,share, }
        http-request set-var(txn.id) var(txn.route),field(5,|)
        http-request set-var(txn.flags) var(txn.route),field(6,|)
        {{ include "clientAddress" . }}
        {{ include "clientCertificates" . }}
        {{ include "sourceLists" . }}
        {{ include "defaultSources" . }}
        {{ include "corsOrigin" . }}
        http-request allow if { var(txn.denied) -m found } || { var(txn.ambiguous) -m found } || cors_allowed METH_OPTIONS || !{ var(txn.flags) -m sub ,limits, ,auth, ,share, }
        {{ include "rateLimits" . }}
        http-request send-spoe-group auth auth if {{ include "has" "auth" }} { {{ include "setting" "auth" }},set-var(req.policy) -m found }
        {{ include "splits" . }}
    # The rules for routes that set only a body size and timeouts. See lightFlags in internal/ingress/rows.
    light:
      template: |
        # Fail closed if the route has a flag that neither these rules nor the frontend implement.
        http-request deny unless { var(txn.route),field(6,|),set-var(txn.flags) -m reg '^,(?:(?:body-size|timeout|client-timeout|tunnel-timeout|https-only|allow-http|stream-body|share|_body-size_|_timeout_),)+$' }
        http-request set-var(txn.id) var(txn.route),field(5,|)
        {{ include "bodySize" . }}
        {{ include "timeouts" . }}
        {{ if (ingress).Defaults.BufferBody }}{{ include "waitForBody" "TRUE" }}{{ end }}
    # The rules of all other profiles for routes with annotations, in order.
    features:
      template: |
        # Fail closed if a frontend has not run the snippet "access".
        http-request deny if !{ var(txn.id) -m found } { var(txn.route) -m sub ,client, ,client-cert, }
        http-request set-var(txn.id) var(txn.route),field(5,|)
        http-request set-var(txn.flags) var(txn.route),field(6,|)
        http-request set-var(txn.pathid) var(txn.route),field(7,|)
        http-request deny unless { var(txn.flags) -m beg , }
        {{ include "headerSettings" . }}
        http-request deny if { var(txn.denied) -m found }
        # The frontend leaves this to routes with source lists, so that a denied client always gets 403.
        http-request deny deny_status 400 if { var(txn.ambiguous) -m found }
        {{ include "cors" . }}
        {{- if not (regexMatch "^[45][0-9][0-9]$" (toString .rateLimitStatus)) }}{{ fail "rateLimitStatus must be between 400 and 599" }}{{ end }}
        http-request return status {{ .rateLimitStatus }} {{ include "errorBody" (list .rateLimitStatus "too many requests from this client") }} if { var(txn.over_limit) -m found }
        {{ include "defaultChecks" . }}
        {{ include "redirects" . }}
        {{ include "bodySize" . }}
        {{ include "authentication" . }}
        {{ include "headers" . }}
        {{ include "text" . }}
        {{ include "rewrite" . }}
        {{ with (ingress).Defaults.RequestHeaders }}{{ if .Locked }}{{ include "defaultRequestHeaders" . }}{{ end }}{{ end }}
        {{ include "externalName" . }}
        {{ include "timeouts" . }}
        {{ include "customErrors" . }}
        # Wait for the body only after all checks, so that a refused client need not send it.
        {{ include "delivery" . }}
        # Keep this rule last. Logs and metrics name a traffic split, but the rules above must see the main route.
        http-request set-var-fmt(txn.route) %[var(txn.split)]|%[var(txn.route),field(5,|,0)] if { var(txn.split) -m found }
    # Text from clients is shortened and escaped, so that it can neither forge nor displace a field.
    accessLogFormat:
      template: |
        {{- $fields := list
          `time="%[date,utime(%FT%TZ)]"` `client="%ci"` `status=%ST` `bytes=%B` `duration_ms=%Ta` `server_ms=%Tr` `state="%ts"`
          `connection_error="%[fc_err]"` `namespace="%[var(txn.route),field(2,|)]"` `ingress="%[var(txn.route),field(3,|)]"` `service="%[var(txn.route),field(4,|)]"`
          `endpoint="%si"` `request_id="%[var(txn.request_id)]"` `method="%[capture.req.method,bytes(0,256),json]"`
          `host="%[var(txn.host),bytes(0,256),json]"` `uri="%[var(txn.logged_uri)]"` `protocol="%[capture.req.ver]"`
          `user_agent="%[var(txn.logged_user_agent)]"` }}
        {{- if eq .accessLogFormat "text" }}{{ join " " $fields }}
        {{- else if eq .accessLogFormat "json" }}{"{{ join `,"` $fields | replace "=" `":` }}}
        {{- else if regexMatch `^[^'\n]*%[^'\n]*$` (trim .accessLogFormat) }}{{ trim .accessLogFormat }}
        {{- else }}{{ fail "accessLogFormat must be text, json, or an HAProxy log format on one line and without single quotation marks" }}
        {{- end -}}
    # Sets the variables that the formats text and json print. Escaping is costly, so it is skipped
    # for printable ASCII without quotation marks and backslashes.
    accessLogVariables:
      template: |
        {{- range $name, $fetch := dict "txn.logged_uri" "capture.req.uri" "txn.logged_user_agent" "req.fhdr(User-Agent,-1),bytes(0,256)" }}
        http-request set-var({{ $name }}) {{ $fetch }} if { {{ $fetch }} -m reg '^[^"\\[:^print:]]*\z' }
        http-request set-var({{ $name }}) '{{ $fetch }},json,regsub(\x5c/,/,g)' unless { var({{ $name }}) -m found }
        {{- end }}
    # Gives a request one of the proxy's slots, or sheds it. The fuller the proxy is, the fewer slots one backend may hold. The
    # argument is the number of slots, which is also the connection limit. The examples assume 4,790. See docs/tasks/overload.md.
    admission:
      template: |
        # Until a request has a slot, its response must have no body. A client that never reads the body would hold its memory.
        # Upgrades have a share of their own, so that WebSockets do not displace the requests of their Service.
        http-request set-var(req.upgrade) str(+upgrade) if { req.fhdr(Upgrade) -m found }
        # No backend can exceed its share while half of the slots and half of the connections are free.
        acl crowded str(all),table_conn_cur(requests),neg,add({{ . }}),set-var(req.free) -m int lt {{ div . 2 }}
        acl crowded fe_conn gt {{ div . 2 }}
        # held >= free / 8. For example, with 800 free slots, every backend may hold 100.
        acl over_floor var(txn.backend),concat(,req.upgrade),table_conn_cur(requests),set-var(req.held),mul(8),sub(req.free) -m int ge 0
        # held >= 7 * (free - slots / 4). For example, a single backend stops at 3,144 requests, with 1,646 slots still free.
        acl over_share var(req.free),sub({{ div . 4 }}),mul(7),sub(req.held) -m int le 0
        # held >= 2 * free connections. For example, beside 2,000 idle clients, an HTTP/1.1 backend stops at 1,860 requests.
        acl over_connections fe_conn,neg,add({{ . }}),mul(2),sub(req.held) -m int le 0
        acl holds_many var(req.held) -m int ge 64
        acl mark_shed str(shed),set-var(txn.shed) -m found
        http-request return status 503 hdr Connection close if crowded over_floor over_share mark_shed || holds_many over_connections mark_shed
        http-request track-sc1 str(all) table requests
        http-request track-sc0 var(txn.backend),concat(,req.upgrade) table requests
    # The name and attributes of HAProxy's cookie are fixed, so rules translate to and from the route's cookie.
    affinity:
      template: |
        cookie holdfast-affinity insert indirect nocache dynamic
        # Clients do not know the UID, so they cannot compute the address of a pod from its cookie.
        dynamic-cookie-key {{ sha256sum .template.uid }}
        http-request set-var(txn.cookie_name) {{ include "setting" "cookie-name" }}
        # A path has a name of its own if the cookies of two Services would collide.
        http-request set-var(txn.cookie_name) {{ include "pathSetting" "cookie-name" }}
        http-request set-var(txn.cookie_attributes) {{ include "pathSetting" "cookie-attributes" }}
        acl arrived_over_tls ssl_fc
        acl arrived_over_tls dst_port {{ .httpsPort }}
        http-request set-var-fmt(txn.cookie_attributes) "%[var(txn.cookie_attributes)]; Secure" if arrived_over_tls !{ var(txn.cookie_attributes) -m sub "; Secure" }
        http-request set-var(txn.cookie_domain) {{ include "setting" "cookie-domain" }}
        http-request set-var-fmt(txn.cookie) %[var(txn.cookie_name)];%[req.fhdr(Cookie)]
        http-request set-var(txn.cookie) 'var(txn.cookie),regsub("^([^;]++).*?; ?\1=([0-9a-f]{16}(?:[.]canary)?).*",=\2)'
        http-request add-header Cookie holdfast-affinity%[var(txn.cookie),field(1,.)] if { var(txn.cookie) -m beg = }
        # HAProxy sets a cookie only if the pod changes. After a promotion, the same pod serves the other side of a traffic split.
        http-response set-var(txn.moved_cookie) var(txn.cookie),field(1,.) if { var(txn.cookie) -m beg = } !{ var(txn.cookie),field(1,.),concat(,txn.cookie_suffix),strcmp(txn.cookie) eq 0 }
        acl has_new_cookie res.fhdr(Set-Cookie) -m beg holdfast-affinity=
        http-after-response add-header Cache-Control private if { var(txn.moved_cookie) -m found } !has_new_cookie
        http-after-response add-header Set-Cookie holdfast-affinity%[var(txn.moved_cookie)] if { var(txn.moved_cookie) -m found } !has_new_cookie
        http-after-response replace-header Set-Cookie '^holdfast-affinity=([^;]*)' '%[var(txn.cookie_name)]=\1%[var(txn.cookie_suffix)]; %[var(txn.cookie_attributes),concat(,txn.cookie_domain)]'
    # The ACL ambiguous_path matches paths that common servers read differently than the router does. The
    # examples are routed to an open Ingress, and could reach a protected /admin of the same Service.
    ambiguousPath:
      template: |
        acl guarded var(txn.route),field(8,|),set-var(txn.depth) -m reg .
        # /admin/;/../x, if dot segments are not resolved
        acl ambiguous_path path -m reg -i '(/|%2f|%5c)([.]|%2e){2}($|/|;|%2f|%5c|%3b)'
        # /admin\x in WHATWG URL parsers, and //x/admin in parsers that read x as a host
        acl ambiguous_path path -m reg '\\|^//'
        # /;%2Fx/admin in servlet containers, and /;%%32Fx/admin, which hides the escape
        acl ambiguous_path path -m reg -i ';[^/]*%2f|%[0-9a-f]?%'
        # /café without escapes, which does not match the route /caf%C3%A9. Browsers escape all of these.
        acl ambiguous_path path -m reg '["<>`{}[:^graph:]]'
        # /admin/., which servlet containers and Go read as the exact path /admin
        acl ambiguous_path path -m reg -i '(/|%2f)([.]|%2e)(;[^/]*)?$'
        # /users/;a/edit, if /users/[^/]+/edit is protected. The depth then starts with a plus sign.
        # Also /admin%0A, because $ matches before a final newline.
        acl ambiguous_path var(txn.depth),bytes(0,1),concat(,txn.pathq) -m reg -i '^[+][^?]*(;|%2f|%0a|/([.]|%2e)?/)'
        # /admin/public;x, if /admin/public is an exception. Count the segments before the first one that routing changes.
        acl ambiguous_path "path,regsub('/([^/]*(;|%(2[d-f]|3[0-9]|[46][1-9a-f]|[57][0-9a]|5f|7e))|/|[.](?![^/])).*',,i),regsub([^/]+,,g),length,sub(txn.depth)" -m int lt 0
    # External and basic authentication. The frontend has asked holdfast-auth, which sets txn.auth.*.
    authentication:
      template: |
        {{- $external := include "has" "auth-url" }}
        {{ include "authVerdict" "auth" }}
        http-request del-header Authorization if {{ include "has" "auth-basic" }} !{{ include "has" "pass-authorization" }}
        http-request del-headers-bin var(txn.auth.spoofed) if {{ $external }}
        http-request add-headers-bin var(txn.auth.identity) if {{ $external }}
        acl passes_cookies status 200 201 204 206 301 302 303 304 307 308
        acl passes_cookies var(txn.flags) -m sub ,auth-cookies,
        http-after-response add-headers-bin var(txn.auth.cookies) if { var(txn.auth.cookies) -m found } passes_cookies
    # Responds to a client that is not authenticated, on the routes with the given flag.
    authVerdict:
      template: |
        http-request deny deny_status 503 if {{ include "has" . }} !{ var(txn.auth.status) -m found }
        {{ include "matchClient" (dict "list" "allow" "flag" "auth-any") }}
        http-request set-var(txn.auth.status) int(200) if {{ include "has" "auth-any" }} {{ include "has" "allowlist" }} { var(txn.listed) -m str pass }
        http-request return status 302 hdr Location %[var(txn.auth.location)] if { var(txn.auth.status) -m int 302 } {{ include "has" $ }}
        http-request return status 401 hdr WWW-Authenticate %[var(txn.auth.challenge)] {{ include "errorBody" (list 401 "authentication required") }} if { var(txn.auth.status) -m int 401 } {{ include "has" $ }}
        {{- range list 400 500 503 }}
        http-request deny deny_status {{ . }} if { var(txn.auth.status) -m int {{ . }} } {{ include "has" $ }}
        {{- end }}
        http-request deny if {{ include "has" . }} !{ var(txn.auth.status) -m int 200 }
    # proxy-body-size
    bodySize:
      template: |
        acl has_body_size {{ include "setting" "body-size" }},set-var(txn.body_size) -m found
        # Unlike req.hdr_val, the conversion from text does not overflow.
        http-request deny deny_status 413 if {{ include "has" "body-size" }} has_body_size { req.hdr(Content-Length),sub(txn.body_size) -m int gt 0 }
    # The cipher list for TLS 1.2 and older. TLS 1.0 and 1.1 need a suite with SHA-1, and OpenSSL's security level 0.
    ciphers:
      template: |-
        {{- $modern := "ECDHE+AESGCM:ECDHE+CHACHA20" }}
        {{- $ciphers := or .tlsCiphers $modern }}
        {{- if not (regexMatch "^[A-Za-z0-9_:!+@=.-]+$" $ciphers) }}{{ fail "tlsCiphers must be an OpenSSL cipher list with colons" }}{{ end }}
        {{- if regexMatch "TLSv1[.][01]" (join " " .tlsVersions) }}
          {{- $ciphers = or .tlsCiphers (print $modern ":ECDHE+AES+SHA1") }}
          {{- $addsNoOldSuite := regexMatch "^(([!+@-]|[^:]*(GCM|CCM|CHACHA20|SHA256|SHA384|TLSv1[.]2))[^:]*|:)*$" $ciphers }}
          {{- $forbidsOldSuites := regexMatch "@SECLEVEL=[1-5]|!(SHA1?|CBC)(:|$)" $ciphers }}
          {{- if or $addsNoOldSuite $forbidsOldSuites }}
            {{- fail "tlsCiphers must allow a suite such as ECDHE+AES+SHA1 and security level 0, because tlsVersions has TLSv1.0 or TLSv1.1; leave tlsCiphers empty, or remove those versions" }}
          {{- end }}
          {{- /* Level 0 would also allow the suites without authentication or encryption, which a list such as HIGH can include. */}}
          {{- $ciphers = print $ciphers ":!aNULL:!eNULL:@SECLEVEL=0" }}
        {{- end }}
        {{- $ciphers }}
    # Tells the application who the client is. Behind trusted proxies, that is the last address in
    # X-Forwarded-For that is not a trusted proxy. txn.bits is unset if there is no such address.
    forwardedFor:
      template: |
        {{- if .trustedProxies }}
        http-request set-var(txn.client) src
        {{ include "clientBits" "TRUE" }}
        acl client_is_proxy var(txn.bits),map_beg({{ mapPath "sources.map" }}) -m found
        # HAProxy does not split a header at quoted commas, so a quote could hide the address that a proxy appends.
        http-request unset-var(txn.bits) if { req.fhdr(X-Forwarded-For) -m sub '"' }
        {{- range list 1 2 3 4 }}
        acl has_hop{{ . }} req.hdr(X-Forwarded-For,-{{ . }}) -m found
        http-request unset-var(txn.bits) if has_hop{{ . }} client_is_proxy !{ req.hdr_ip(X-Forwarded-For,-{{ . }}),set-var(txn.client) -m found }
        {{ include "clientBits" (printf "has_hop%d client_is_proxy" .) }}
        {{- end }}
        http-request unset-var(txn.bits) if { req.hdr(X-Forwarded-For,-5) -m found } client_is_proxy
        http-request del-header X-Real-IP
        http-request add-header X-Real-IP %[var(txn.client)] if { var(txn.bits) -m found }
        # Many applications read only one line, so join the last five.
        http-request set-header X-Forwarded-For "{{ range list 5 4 3 2 1 }}%[req.fhdr(X-Forwarded-For,-{{ . }}),concat(', ')]{{ end }}%[src]"
        {{- else }}
        http-request add-header X-Real-IP %[src]
        http-request add-header X-Forwarded-For %[src]
        {{- end }}
    # Provides txn.client and txn.bits to the routes that need them, or denies the request.
    clientAddress:
      template: |
        {{- $needed := include "has" "client" }}
        {{- if not .trustedProxies }}
        http-request set-var(txn.client) src if {{ $needed }}
        {{ include "clientBits" $needed }}
        {{- end }}
        http-request deny if {{ $needed }} !{ var(txn.bits) -m found }
    # Sets txn.bits to the family and the bits of txn.client, if a condition holds. An IPv4-mapped address
    # counts as IPv4. The variable must hold an address and not text; ipmask would turn 6to4 into IPv4.
    clientBits:
      template: |
        {{- $family := "regsub(^,6:),regsub('^6:(0{80}1{16})?(?!.{33})',4:)" }}
        http-request set-var(txn.bits) "var(txn.client),base2,{{ $family }}" if {{ . }}
    # Sets txn.listed to the value of the longest network in a list that contains the client, or to "none".
    matchClient:
      template: |
        http-request set-var(txn.listed) {{ include "owner" .list }},concat(|{{ .list }}|,txn.bits),map_beg({{ mapPath "sources.map" }},none) if {{ include "has" .flag }}
    # auth-tls-*
    clientCertificates:
      template: |
        # txn.tls_policy is "CA|policy|,option,option,". It stays unset for an ACME challenge.
        acl tls_challenge var(txn.flags) -m sub ,client-cert-acme,
        http-request set-var(txn.tls_policy) var(txn.site),concat(|client-cert),map_str({{ mapPath "settings.map" }},missing) if {{ include "has" "client-cert" }}
        acl tls_checked var(txn.tls_policy) -m found
        http-request unset-var(txn.tls_policy) if tls_checked tls_challenge METH_GET { pathq -m reg '^/[.]well-known/acme-challenge/[A-Za-z0-9_-]+$' }
        # Earlier versions resume a session that another CA has verified, or do not tell which CA a handshake has used.
        .if version_atleast(3.4.4)
        acl tls_required var(txn.tls_policy) -m sub ,on,
        acl tls_port ssl_fc
        acl tls_port dst_port {{ .httpsPort }}
        http-request deny if { var(txn.tls_policy) -m str missing } || tls_required !tls_port
        # The handshake must have used this host's name and current CA, whose ID ends the name of the server's
        # certificate. Otherwise, and for a request from an old worker, 421 asks for a new connection.
        http-request set-var(txn.tls_ca) var(txn.tls_policy),field(1,|),regsub(^,trust_),concat(.pem) if tls_checked
        acl tls_same_ca ssl_fc_crtname,field(-1,_,2),strcmp(txn.tls_ca) eq 0
        acl tls_same_host ssl_fc_sni,lower,strcmp(txn.host) eq 0
        # No response ends an HTTP/2 connection, and many clients would go on using it.
        http-request reject if tls_checked { fc_http_major 2 } tls_same_host !tls_same_ca
        http-request return status 421 hdr Connection close {{ include "errorBody" (list 421 "open a new connection for this host") }} if tls_checked tls_port !tls_same_ca || tls_checked tls_port !tls_same_host
        # These OpenSSL errors mean that the issuer is unknown, which optional_no_ca accepts.
        acl tls_accepted ssl_c_verify 0
        acl tls_accepted ssl_c_verify,concat(|,txn.tls_policy) -m reg '^(18|19|20|21|27)[|].*,optional_no_ca,'
        {{- $refused := "tls_required !{ ssl_c_used } || tls_checked { ssl_c_used } !tls_accepted" }}
        http-request set-var(txn.tls_refused) var(txn.tls_policy),field(2,|),concat(|client-error-page),map_str({{ mapPath "settings.map" }},none) if {{ $refused }}
        http-request redirect location %[var(txn.tls_refused)] if { var(txn.tls_refused) -m beg http }
        http-request return status 400 {{ include "errorBody" (list 400 "a valid client certificate is required") }} if {{ $refused }}
        http-request set-var-fmt(txn.tls_subject) %[var(txn.tls_policy),field(2,|)]%[ssl_c_s_dn(,0,rfc2253)] if { var(txn.tls_policy) -m sub ,subject, }
        # The length is that of the policy's ID plus 512.
        http-request deny if { var(txn.tls_subject),length gt 528 } || { var(txn.tls_policy) -m sub ,subject, } !{ var(txn.tls_subject),map_reg({{ mapPath "subjects.map" }}) -m found }
        # Even a trusted proxy must not supply these headers.
        http-request del-header ^ssl[-_.]client[-_.] -m reg if tls_checked
        http-request add-header ssl-client-verify NONE if tls_checked !{ ssl_c_used }
        http-request add-header ssl-client-verify "%[ssl_c_verify,iif('FAILED:unable to verify the first certificate',SUCCESS)]" if tls_checked { ssl_c_used }
        http-request add-header ssl-client-subject-dn %[ssl_c_s_dn(,0,rfc2253)] if tls_checked { ssl_c_used }
        http-request add-header ssl-client-issuer-dn %[ssl_c_i_dn(,0,rfc2253)] if tls_checked { ssl_c_used }
        http-request add-header ssl-client-cert '-----BEGIN%%20CERTIFICATE-----%%0A%[ssl_c_der,base64,regsub("(.{1,64})",\1!,g),url_enc,regsub(%21,%0A,g)]-----END%%20CERTIFICATE-----%%0A' if { var(txn.tls_policy) -m sub ,pass, } { ssl_c_used }
        .else
        http-request return status 403 {{ include "errorBody" (list 403 "client certificates need HAProxy 3.4.4") }} if tls_checked
        .endif
    # The ACL cors_allowed matches if the route allows the request's origin.
    corsOrigin:
      template: |
        http-request set-var(txn.cors) {{ include "setting" "cors" }} if {{ include "has" "cors" }}
        acl cors_has_list var(txn.cors) -m beg listed
        acl cors_has_origin req.fhdr(Origin,1),lower,set-var(txn.origin) -m reg '^[^*]{1,300}$'
        acl cors_listed {{ include "owner" "origin" }},concat(|origin:,txn.origin),map_str({{ mapPath "settings.map" }}) -m found
        acl cors_listed {{ include "owner" "origin" }},concat(|origin:,txn.origin),regsub(://[a-z0-9-]+[.],://*.),map_str({{ mapPath "settings.map" }}) -m found
        http-request set-var(txn.cors_origin) str(*) if { var(txn.cors) -m beg any }
        http-request set-var(txn.cors_origin) req.fhdr(Origin,1) if cors_has_list cors_has_origin cors_listed
        acl cors_allowed var(txn.cors_origin) -m found
    # enable-cors and cors-*
    cors:
      template: |
        {{ include "corsOrigin" . }}
        http-request return status 204 if cors_allowed METH_OPTIONS
        http-after-response add-header Vary Origin if cors_has_list !{ res.hdr(Vary) -i -m str Origin }
        http-after-response set-header Access-Control-Allow-Origin %[var(txn.cors_origin)] if cors_allowed
        http-after-response set-header Access-Control-Allow-Credentials true if cors_allowed { var(txn.cors),field(2,|) -m str true }
        http-after-response set-header Access-Control-Allow-Methods %[var(txn.cors),field(3,|)] if cors_allowed
        http-after-response set-header Access-Control-Allow-Headers %[var(txn.cors),field(4,|)] if cors_allowed
        http-after-response set-header Access-Control-Expose-Headers %[var(txn.cors),field(5,|)] if cors_allowed { var(txn.cors),field(5,|) -m reg . }
        http-after-response set-header Access-Control-Max-Age %[var(txn.cors),field(6,|)] if cors_allowed
    # The ID under which a setting or a list is stored. A route has the flag _NAME_ if it shares the fleet's default.
    owner:
      template: |-
        {{ if (ingress).Defaults.Revision }}var(txn.flags),concat(|,txn.id),regsub(_{{ . }}_.*,|_defaults),field(2,|){{ else }}var(txn.id){{ end }}
    # The default source lists, which apply in addition to all other checks.
    defaultSources:
      template: |
        {{- if (ingress).Defaults.Revision }}
        {{- range list "allow" "deny" }}
        http-request set-var(txn.denied) bool(true) if {{ include "has" (print "default-" .) }} !{ str(_defaults|{{ . }}|),concat(,txn.bits),map_beg({{ mapPath "sources.map" }}) -m str pass }
        {{- end }}
        {{- end }}
    # Keeps ACME challenges, and the responses that a profile generates, from going around a default protection.
    defaultChecks:
      template: |
        {{- if (ingress).Defaults.Revision }}
        acl challenge_request pathq -m reg '^/[.]well-known/acme-challenge/[A-Za-z0-9_-]+$'
        http-request deny if {{ include "has" "challenge" }} !challenge_request || {{ include "has" "challenge" }} !METH_GET
        {{ include "authVerdict" "auth-first" }}
        {{- end }}
    # The log format for the value of a default header.
    headerValue:
      template: |-
        {{- $variables := dict "id" "var(txn.request_id)" "client" "var(txn.header_client)" "host" "var(txn.host)" "authority" "var(txn.header_authority)"
            "scheme" "var(txn.header_scheme)" "method" "method" "origin" "var(txn.header_origin)" }}
        {{- with .Variable }}%[{{ get $variables . }},bytes(0,239)]{{ else }}'{{ .Value | replace "%" "%%" | replace "'" `'"'"'` }}'{{ end }}
    defaultRequestHeaders:
      template: |
        {{- range .Remove }}
        http-request del-header '^{{ regexReplaceAll "[-_.]" . "[-_.]" }}$' -m reg
        {{- end }}
        {{- range .Add }}
        http-request add-header {{ .Name }} {{ include "headerValue" . }}
        {{- end }}
    defaultResponseHeaders:
      template: |
        {{- $fetches := dict "client" "req.fhdr(X-Real-IP)" "authority" "req.fhdr(Host)" "scheme" "req.hdr(X-Forwarded-Proto,1)" "origin" "req.fhdr(Origin)" }}
        {{- range list .RequestHeaders.Add .ResponseHeaders.Add }}{{ range . }}{{ if hasKey $fetches .Variable }}
        http-request set-var(txn.header_{{ .Variable }}) {{ get $fetches .Variable }}
        {{- end }}{{ end }}{{ end }}
        {{- range .ResponseHeaders.Remove }}
        acl keeps_{{ . }} var(txn.handover) -m found
        {{- if not $.ResponseHeaders.Locked }}
        acl keeps_{{ . }} var(txn.headers),field(3,|),b64dec,hex -m sub {{ printf "%02X%X" (len .) . }}
        {{- end }}
        http-after-response del-header {{ . }} unless keeps_{{ . }}
        {{- end }}
        {{- range .ResponseHeaders.Add }}
        http-after-response add-header {{ .Name }} {{ include "headerValue" . }} unless keeps_{{ .Name }}
        {{- end }}
    # Waits until the body is complete or fills the buffer. It takes a condition. Streams are exempt, because their
    # clients may wait for a response before they send more.
    waitForBody:
      template: |-
        acl is_stream var(txn.route) -m sub ,stream-body,
        acl is_stream var(txn.backend) -m sub .grpc
        acl is_stream req.fhdr(Upgrade) -m found
        acl is_stream req.fhdr(Content-Type) -i -m beg application/grpc
        http-request wait-for-body time 60s if {{ . }} !is_stream
    # connection-proxy-header and proxy-request-buffering
    delivery:
      template: |
        http-request set-header Connection close if {{ include "has" "close-connection" }} !{ req.fhdr(Upgrade) -m found }
        {{ if (ingress).Defaults.BufferBody }}{{ include "waitForBody" "TRUE" }}{{ else }}{{ include "waitForBody" (include "has" "buffer-body") }}{{ end }}
    # The arguments that send the operator's page for a status, or nothing if it has none. HAProxy does not interpret the file.
    errorPage:
      template: |-
        {{ with (ingress).ErrorPages.File (toString .) }}content-type "text/html; charset=utf-8" file {{ . }} hdr Cache-Control no-cache{{ end }}
    # The body of an error response. It takes a list of the status and the text to send if the status has no page.
    errorBody:
      template: |-
        {{ with include "errorPage" (first .) }}{{ . }}{{ else }}content-type text/plain string "{{ last . }}\n"{{ end }}
    # The pages for "deny" and for HAProxy's own errors, also in backends. http-error accepts only these statuses.
    builtinErrors:
      template: |
        {{- range $status := list 400 401 403 404 405 407 408 410 413 414 421 422 425 429 431 500 501 502 503 504 }}
        {{- with include "errorPage" $status }}
        http-error status {{ $status }} {{ . }}
        {{- end }}
        {{- end }}
    # custom-http-errors. The setting never lists 401 or 407. The http-after-response rules add their headers to a page too.
    customErrors:
      template: |
        {{- with (ingress).ErrorPages }}
        http-request set-var(txn.replaced) {{ include "setting" "error-pages" }} if {{ include "has" "error-pages" }} !{ req.fhdr(Content-Type) -i -m beg application/grpc }
        acl may_replace var(txn.replaced) -m found
        acl keeps_response status lt 400
        acl keeps_response res.fhdr(Set-Cookie) -m found
        acl keeps_response res.fhdr(Content-Type) -i -m beg application/grpc
        http-response unset-var(txn.replaced) if may_replace keeps_response
        # "return" discards the application's headers before it evaluates its own, and omits those that are empty.
        {{- $headers := "" }}
        {{- range $at, $name := list "Retry-After" "Allow" "WWW-Authenticate" "Strict-Transport-Security" }}
        http-response set-var(txn.kept_header{{ $at }}) res.fhdr({{ $name }},1) if may_replace
        {{- $headers = print $headers " hdr " $name " %[var(txn.kept_header" $at ")]" }}
        {{- end }}
        {{- range $status, $_ := . }}
        http-response return status {{ $status }} {{ include "errorPage" $status }}{{ $headers }} if { status {{ $status }} } { var(txn.replaced) -m sub {{ $status }} }
        {{- end }}
        {{- end }}
    # Services of type ExternalName. No earlier rule may skip these, or the proxy would connect to itself.
    externalName:
      template: |
        {{- with (ingress).ExternalNetworks }}
        {{- $external := include "has" "external" }}
        http-request set-var(txn.external) {{ include "pathSetting" "external" }} if {{ $external }}
        http-request set-var(txn.address) var(txn.external),field(2,:) if { var(txn.external) -m beg address: }
        http-request do-resolve(txn.address,cluster,ipv4) var(txn.external),field(2,:) if { var(txn.external) -m beg name: }
        http-request return status 503 {{ include "errorBody" (list 503 "the external name does not resolve") }} if {{ $external }} !{ var(txn.address) -m found }
        {{- range chunk 40 .Allowed }}
        acl allowed_address var(txn.address) -m ip {{ join " " . }}
        {{- end }}
        {{- range chunk 40 .Denied }}
        acl denied_address var(txn.address) -m ip {{ join " " . }}
        {{- end }}
        http-request return status 503 {{ include "errorBody" (list 503 "the external name has an address that is not allowed") }} if {{ $external }} !allowed_address || {{ $external }} denied_address
        http-request set-dst var(txn.address) if {{ $external }}
        {{- end }}
    # upstream-hash-by
    hash:
      template: |
        # Each retry hashes the previous hash. Otherwise it would alternate between two neighbors, which may both be gone.
        balance hash var(txn.hash),sha1,set-var(txn.hash)
        hash-type consistent
        # A retry can return to a pod that has already failed, so it takes more attempts than retryUnanswered allows.
        retry-on conn-failure
        retries 10
        http-request set-var(txn.hash) str(key)
        {{- range $part, $value := dict "host" "var(txn.host)" "path" "var(txn.path)" "query" "query" "client" "req.fhdr(X-Real-IP)" }}
        http-request set-var(txn.hash) {{ $value }},concat(|,txn.hash) if {{ include "has" (print "hash-" $part) }}
        {{- end }}
        # Fetches need a fixed name, so put the name in front of the text, and find it again with a backreference.
        {{- range list (list "http" "req.hdrs" `\n` ": " `\r`) (list "cookie" "req.fhdr(Cookie)" "; *" "=" ";") (list "arg" "query" "&" "=" "&") }}
        {{- $name := print "hash-" (first .) }}
        {{- $pattern := printf `(?is)^([^;]++);(?:.*?%s)??\1%s([^%s]*).*|.+` (index . 2) (index . 3) (index . 4) }}
        http-request set-var(txn.hash) '{{ include "setting" $name }},concat(;,txn.text),regsub("{{ $pattern }}",\2),concat(,txn.hash)' if {{ include "has" $name }} { {{ index . 1 }},set-var(txn.text) -m found }
        {{- end }}
    # Loads the header edits early, so that they also apply to redirects and denials.
    headerSettings:
      template: |
        http-request deny if {{ include "has" "headers" }} !{ {{ include "setting" "headers" }},set-var(txn.headers) -m found }
        # Some applications read X-Auth_User and X.Auth.User as the header that the snippet replaces.
        http-request del-header [^a-z0-9-] -m reg if {{ include "has" "request-headers" }}
        # Store each variable as ;name= followed by its length and its value, both percent-encoded.
        http-request set-var-fmt(txn.variables) '
        {{- range $name, $value := dict "id" "req.fhdr(X-Request-ID)" "client" "req.fhdr(X-Real-IP)" "host" "var(txn.host)" "authority" "req.fhdr(Host)"
            "scheme" "req.hdr(X-Forwarded-Proto,1)" "method" "method,concat()" "origin" "req.fhdr(Origin)" -}}
        ;{{ $name }}=%%%[{{ $value }},bytes(0,239),length,hex,bytes(14)]%[{{ $value }},bytes(0,239),url_enc]
        {{- end }}' if {{ include "has" "header-variables" }}
    # Snippets that set or hide headers. internal/ingress/rows/traffic.go describes the fields of the setting.
    headers:
      template: |
        {{- /* Fill in each <header:variable>, drop those without a value, and end the list with zero bytes, which url_dec rejects. */}}
        {{- $expand := print `concat(,txn.variables),regsub("<([^:]*):([a-z]+)>(?=.*;\2=(%[0-9A-F]{2}[^;]+))","\1\3",g),`
            `regsub("<[^>]*>|;.*",,g),url_dec,base64,regsub(=,A,g),concat(AAAA),b64dec` }}
        {{- $success := "{ status 200 201 204 206 301 302 303 304 307 308 }" }}
        # A rule does nothing if txn.headers is not set.
        http-request del-headers-bin var(txn.headers),field(1,|),b64dec
        http-request add-headers-bin var(txn.headers),field(4,|),b64dec
        http-request add-headers-bin 'var(txn.headers),field(5,|),{{ $expand }}' if { var(txn.variables) -m found }
        http-response del-headers-bin var(txn.headers),field(2,|),b64dec
        http-after-response del-headers-bin var(txn.headers),field(3,|),b64dec
        http-after-response add-headers-bin var(txn.headers),field(6,|),b64dec
        http-after-response add-headers-bin 'var(txn.headers),field(7,|),{{ $expand }}' if { var(txn.variables) -m found }
        http-after-response add-headers-bin var(txn.headers),field(8,|),b64dec if {{ $success }}
        http-after-response add-headers-bin 'var(txn.headers),field(9,|),{{ $expand }}' if { var(txn.variables) -m found } {{ $success }}
    # limit-*
    rateLimits:
      template: |
        {{ include "matchClient" (dict "list" "unlimited" "flag" "limits") }}
        http-request deny if {{ include "has" "limits" }} !{ var(txn.listed) -m str exempt } !{ {{ include "setting" "limits" }},set-var(txn.limits) -m found }
        acl limited var(txn.limits) -m found
        # The first table never evicts a client. The second rule has an effect only if that table is full.
        {{- range list "rate_limits" "rate_limits_overflow" }}
        http-request track-sc2 var(txn.id),concat(|,txn.limits),concat(|,txn.bits),sha1 table {{ . }} if limited
        {{- end }}
        acl over_limit sc2_conn_cur,neg,add(txn.connections) -m int lt 0
        http-request set-var(txn.connections) var(txn.limits),field(7,:) if limited
        # Each client has a leaky bucket per second and one per minute. Tags 0 and 1 hold their levels, and
        # tag 2 the time of the last accepted request. That time can be ahead if another thread has set it.
        http-request set-var(txn.now) date(0,ms),and(4294967295) if limited
        http-request set-var(txn.elapsed) sc_get_gpt(2,2),neg,add(txn.now),and(4294967295) if limited
        http-request set-var(txn.elapsed) int(0) if { var(txn.elapsed) -m int gt 4294900000 }
        {{- range $tag, $field := list 1 4 }}
        http-request set-var(txn.leaked) var(txn.limits),field({{ add $field 1 }},:),mul(txn.elapsed) if limited
        http-request set-var(txn.level{{ $tag }}) int(0) if limited !{ sc_get_gpt({{ $tag }},2),sub(txn.leaked),set-var(txn.level{{ $tag }}) -m int gt 0 }
        acl over_limit var(txn.limits),field({{ add $field 2 }},:),sub(txn.level{{ $tag }}) -m int lt 0
        {{- end }}
        http-request allow if limited over_limit { bool(true),set-var(txn.over_limit) -m found }
        http-request sc-set-gpt(2,2) var(txn.now) if limited
        http-request sc-set-gpt(0,2) var(txn.limits),field(1,:),add(txn.level0) if limited
        http-request sc-set-gpt(1,2) var(txn.limits),field(4,:),add(txn.level1) if limited
    # Redirects other than those to HTTPS.
    # A row has the code, the start of the URL, and then "+" and the following text for each variable in use.
    # If ">" precedes the code, the snippet "rewrite" completes the URL and responds.
    redirects:
      template: |
        {{- $scheme := "req.fhdr(X-Forwarded-Proto),field(1,','),regsub('^(?!http(?!.)).*',https)" }}
        http-request set-var(txn.location) {{ include "setting" "redirect" }},set-var(txn.redirect),field(2,|) if {{ include "has" "redirect" }}
        http-request set-var(txn.location) {{ include "pathSetting" "location" }},set-var(txn.redirect),field(2,|) if {{ include "has" "location" }}
        {{- range $at, $value := list $scheme "var(txn.host)" "req.fhdr(Host)" "pathq" "var(txn.path)" "query,regsub(.+,?)" "query" }}
        {{- $field := printf "var(txn.redirect),field(%d,|)" (add $at 3) }}
        http-request set-var-fmt(txn.location) "%[var(txn.location)]%[{{ $value }}]%[{{ $field }},regsub(^.,)]" if { {{ $field }} -m beg + }
        {{- end }}
        {{- range list 301 302 303 307 308 }}
        http-request redirect location %[var(txn.location)] code {{ . }} if { var(txn.redirect) -m beg {{ . }} }
        {{- end }}
        http-request redirect location "%[{{ $scheme }}]://www.%[var(txn.site)]%[pathq]" code 308 if {{ include "has" "add-www" }}
        http-request redirect location "%[{{ $scheme }}]://%[var(txn.site),field(2,.,0)]%[pathq]" code 308 if {{ include "has" "remove-www" }}
    # The ACL scan_paths looks up txn.subject in the host's map of regular expressions, and stores the value
    # in txn.match. It is false if the path is too long. The converter field skips the other maps.
    scanPaths:
      template: |
        {{- range until 8 }}
        acl scan_paths var(txn.regex_map),field(2,{{ . }}),concat(,txn.site,|),concat(,txn.subject),map_regm({{ mapPath (printf "regex-%d.map" .) }},-),set-var(txn.match) -m reg ^[^!]
        {{- end }}
    # Replaces txn.route on hosts with regular expressions. The ACLs set variables, so that other hosts
    # pay for only two rules.
    regexPaths:
      template: |
        acl has_expressions var(txn.site),concat(|regex),map_str({{ mapPath "settings.map" }}),set-var(txn.regex_map) -m found
        # Expressions match the decoded path. Invalid escapes, NUL and newline stay as they are.
        acl decode_path 'var(txn.path),regsub("%(?![0-9A-F]{2}(?<!00|0A))",%25,g),url_dec,set-var(txn.subject)' -m found
        {{- include "scanPaths" . }}
        http-request return status 414 if has_expressions !decode_path || { var(txn.subject) -m found } !scan_paths
        http-request set-var(txn.route) var(txn.match),field(1,>),ltrim(=) if { var(txn.match) -m sub | }
    # rewrite-target, x-forwarded-prefix and upstream-vhost
    rewrite:
      template: |
        acl rewrites var(txn.target) -m found
        # The lines of txn.target are the path, the query, the prefix header, and the length of the fixed part of the path.
        # If the query has groups, it follows again, with a final ? and a newline before each of its own &, + and ?.
        http-request set-var(txn.target) var(txn.match),field(2,>,0) if {{ include "has" "rewrite" }}
        http-request deny deny_status 400 if rewrites { var(txn.path) -m reg '%(?![0-9A-F]{2}(?<!00|0A))' }
        # Routing ignores path parameters. Keep them if the path has the same route with them.
        {{- include "scanPaths" . }}
        acl has_parameters path,set-var(txn.subject) -m reg '^(?!.*(%|//)).*;'
        http-request set-var(txn.with_parameters) var(txn.match),field(2,>,0) if rewrites has_parameters scan_paths { var(txn.match),field(1,>),strcmp(txn.route) eq 0 }
        http-request set-var(txn.target) var(txn.with_parameters)
        # The authentication server has judged /admin;%41.css, so the application must not receive /admin.
        http-request deny deny_status 400 if rewrites {{ include "has" "auth-url" }} { path -m sub ; } !{ var(txn.with_parameters) -m found }
        # A group can complete a dot segment, or a path that another Ingress protects.
        http-request set-var(txn.target) var(txn.target),regsub(^/*,/) if rewrites
        http-request deny deny_status 400 if rewrites { var(txn.target) -m reg '^.*[/\\][.][.]?[/\\;\n]' }
        acl guarded_rewrite var(txn.route),field(8,|) -m reg .
        http-request set-var-fmt(txn.protected) "%[var(txn.site)]|%[var(txn.route),field(2,|)]|%[var(txn.route),field(4,|)]|%[var(txn.target),field(1,\n),regsub(';[^/]*',,g),concat(/),regsub('[/\\x5c]+',/,g),bytes(0,512),lower,hex]" if rewrites guarded_rewrite
        acl protected_target var(txn.protected),map_beg({{ mapPath "sources.map" }}),set-var(txn.protected),field(2,|),set-var(txn.protector) -m found
        acl own_target var(txn.route),field(3,|),strcmp(txn.protector) eq 0
        http-request deny if protected_target !own_target { "var(txn.target),field(4,\n),set-var(txn.fixed)" -m found } { var(txn.protected),field(1,|),sub(txn.fixed) gt 0 }
        # Encode the path again, except for the characters that need no escape. In txn.encoded, ? separates the lines.
        {{- $encode := "url_enc" }}
        {{- range $code, $char := dict "21" "!" "24" `\$` "28" "(" "29" ")" "2A" "*" "2C" "," "2F" "/" "3A" ":" "3D" "=" "40" "@" }}
        {{- $encode = printf "%s,regsub(%%%s,'%s',g)" $encode $code $char }}
        {{- end }}
        http-request set-var(txn.encoded) "var(txn.target),field(1,\n,4),{{ $encode }},regsub(%26,&,g),regsub(%2B,+,g),regsub(%0A,?,g)" if rewrites { var(txn.path) -m sub % }
        http-request set-var(txn.encoded) "var(txn.target),regsub(\n,?,g)" if rewrites !{ var(txn.path) -m sub % }
        # Like nginx, escape the groups in the query if the client's path has an escape or a plus sign.
        {{- $escapes := print (include "has" "query-groups") " { path -m sub % + }" }}
        http-request set-var(txn.escaped_query) "var(txn.target),field(5,\n,0),{{ $encode }},regsub(%27,\\',g),regsub(%5B,[,g),regsub(%5D,],g),regsub(%0A%26,&,g),regsub(%0A%2B,+,g),regsub(%0A%3F,?)" if {{ $escapes }}
        http-request set-var-fmt(txn.encoded) %[var(txn.encoded),field(1,?)]?%[var(txn.escaped_query)]%[var(txn.encoded),field(3,?,2)] if {{ $escapes }}
        # The last line is missing if a result did not fit into a buffer.
        http-request return status 414 {{ include "errorBody" (list 414 "the URL is too long") }} if {{ include "has" "rewrite" }} !{ var(txn.encoded),field(4,?) -m reg ^[0-9]+$ }
        http-request set-var(txn.query) query,regsub(^,&) if rewrites !{{ include "has" "drop-query" }} { query -m reg . }
        http-request set-pathq %[var(txn.encoded),field(1,?,2)]%[var(txn.query)] if { var(txn.encoded),field(2,?) -m reg . }
        http-request set-pathq %[var(txn.encoded),field(1,?)]%[var(txn.query),regsub(^&,?)] if rewrites !{ var(txn.encoded),field(2,?) -m reg . }
        {{- range list 301 302 303 307 308 }}
        http-request redirect location %[var(txn.location)]%[pathq] code {{ . }} if { var(txn.redirect) -m beg >{{ . }} }
        {{- end }}
        http-request set-header X-Forwarded-Prefix %[var(txn.encoded),field(3,?)] if { var(txn.encoded),field(3,?) -m reg . }
        http-request set-header X-Forwarded-Prefix %[{{ include "setting" "forwarded-prefix" }}] if {{ include "has" "forwarded-prefix" }}
        http-request set-header Host %[{{ include "pathSetting" "vhost" }}] if {{ include "has" "vhost" }}
    # allowlist-source-range and denylist-source-range
    sourceLists:
      template: |
        {{- range list "allow" "deny" }}
        {{ include "matchClient" (dict "list" . "flag" (print . "list")) }}
        http-request set-var(txn.denied) bool(true) if {{ include "has" (print . "list") }} !{ var(txn.listed) -m str pass }{{ if eq . "allow" }} !{{ include "has" "auth-any" }}{{ end }}
        {{- end }}
    # Canary Ingresses and default-backend. These rules change only the backend, so a request keeps the protections and settings
    # of its route. internal/ingress/rows/splits.go describes the fields of txn.canary.
    splits:
      template: |
        {{- /* As in the snippet "hash", a backreference finds the name that precedes the text. */}}
        {{- $header := `concat(;,req.headers),regsub("(?is)^([^;]++);(?:.*?\n)??\1: ([^\r]*).*|.+",\2)` }}
        {{- $cookie := `concat(;,req.cookies),regsub("(?is)^([^;]++);(?:.*?; *)??\1=([^;]*).*|.+",\2)` }}
        http-request allow unless {{ include "has" "share" }}
        http-request set-var(txn.pathid) var(txn.route),field(7,|)
        http-request set-var(txn.canary) {{ include "pathSetting" "canary" }}
        http-request set-var(req.cookies) req.fhdr(Cookie)
        http-request set-var(req.headers) req.hdrs if { var(txn.canary),field(8,|) -m reg . }
        http-request set-var(req.header) 'var(txn.canary),field(8,|),{{ $header }}' if { var(req.headers) -m found }
        {{- range list "setting" "pathSetting" }}
        http-request set-var(req.cookie_name) {{ include . "cookie-name" }} if {{ include "has" "affinity" }}
        {{- end }}
        http-request set-var(req.affinity) 'var(req.cookie_name),{{ $cookie }}'
        http-request set-var(req.total) var(txn.canary),field(6,|)
        http-request set-var(req.weight) var(txn.canary),field(5,|)
        # The first rule that chooses "always" or "never" decides. With the weight 0, the affinity cookie chooses neither.
        acl chosen var(req.choice) -m str always never
        http-request set-var(req.choice) str(never) if { var(req.affinity) -m reg '^[0-9a-f]{16}$' } { var(req.weight) -m int gt 0 }
        http-request set-var(req.choice) str(always) if { var(req.affinity) -m end .canary } { var(txn.canary),field(7,|) -m str true }
        http-request set-var(req.choice) var(req.header) if !chosen { var(txn.canary) -m end || }
        http-request set-var(req.choice) str(always) if !chosen { var(req.header),sha2,hex,set-var(req.digest) -m found } { var(txn.canary),field(10,|),strcmp(req.digest) eq 0 }
        http-request set-var(req.choice) var(txn.canary),field(11,|),concat(,req.header),map_reg({{ mapPath "subjects.map" }}) if !chosen !{ var(txn.canary) -m end | } { var(req.header),length 1:512 }
        http-request set-var(req.choice) 'var(txn.canary),field(9,|),{{ $cookie }}' if !chosen
        http-request set-var(req.choice) str(always) if !chosen { rand,mod(req.total),sub(req.weight) lt 0 }
        # The first backend with ready pods gets the request, or else the first with terminating ones. The order is: the canary
        # Ingress if it was chosen, the main Service, the canary Ingress if it has the full weight, and default-backend.
        http-request set-var(req.chosen) var(txn.canary),field(1,|,4) if { var(req.choice) -m str always }
        http-request set-var(req.full) var(txn.canary),field(1,|,4) if { var(req.total),sub(req.weight) -m int eq 0 }
        http-request set-var(req.standby) {{ include "pathSetting" "standby" }}
        {{- range $needsReady := list true false }}
        {{- range list "req.chosen" "txn.backend" "req.full" "req.standby" }}
        http-request set-var(req.target) var({{ . }}) if !{ var(req.target) -m found } { var({{ . }}),field(1,|),nbsrv gt 0 }
        {{- if $needsReady }} !{ var({{ . }}),field(1,|),concat(/srv-none-ready),srv_is_up -m bool }{{ end }}
        {{- end }}
        {{- end }}
        # Only the row of a traffic split has several fields.
        http-request set-var(txn.split) var(req.target) if { var(req.target) -m sub | }
        http-request set-var(txn.cookie_suffix) str(.canary) if { var(txn.canary),field(1,|,4),strcmp(txn.split) eq 0 }
        http-request set-var(txn.backend) var(txn.split),field(1,|)
    # A snippet's "return 200". The setting has one byte, followed by the body in base64.
    text:
      template: |
        # A text must not answer an ACME challenge.
        http-request deny deny_status 404 if {{ include "has" "text" }} { var(txn.path) -i -m beg /.well-known/acme-challenge }
        http-request return status 200 hdr X-Content-Type-Options nosniff content-type text/plain lf-string %[var(txn.text),bytes(1),b64dec] if {{ include "has" "text" }} { {{ include "pathSetting" "text" }},set-var(txn.text) -m found }
        # The header edits of the Ingress must not change the type.
        http-after-response set-header Content-Type "text/plain; charset=utf-8" if { var(txn.text) -m found }
    # proxy-read-timeout and proxy-send-timeout. The frontend sets the timeout for the client.
    timeouts:
      template: |
        http-request set-timeout server {{ include "setting" "timeout" }} if {{ include "has" "timeout" }}
        http-request set-timeout tunnel {{ include "setting" "timeout" }} if {{ include "has" "tunnel-timeout" }}
  maps:
    # Maps each host or wildcard to the backend for requests that match none of its paths.
    hosts.map:
      template: |
        {{ (ingress).Map "hosts" }}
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
    # Hosts that ask for TLS.
    tls.map:
      template: |
        {{ with (ingress).Secure }}{{ join " yes\n" . }} yes{{ end }}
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
        {{ .trustedProxies | join "\n" }}
    # The crt-list: each certificate with its SNI filters.
    certificates.txt:
      template: |
        {{ (ingress).Certificates | join "\n" }}
  haproxyConfig:
    template: |
      global
          default-path config
          log stdout format raw local0
          # Each connection needs two file descriptors, which must fit the pod's limit.
          maxconn {{ .maxConnections }}
          # After a reload, old workers finish their connections. The agent limits the number of
          # old workers; this limits their lifetime.
          hard-stop-after 24h
          # The agent sets this variable before it reloads. See the backend current_worker.
          set-var proc.replaced bool(false)
          # The agent sets this variable when its pod is deleted.
          set-var proc.terminating bool(false)
          {{- if or (lt (int .maxHeaderBytes) 8192) (gt (int .maxHeaderBytes) 262144) }}{{ fail "maxHeaderBytes must be between 8192 and 262144" }}{{ end }}
          {{- $reserved := max 8192 (add (dig "authResponseBytes" 0 .ingress) 2048) }}
          # A part of each buffer is reserved for the headers that rules add.
          {{- /* HAProxy reserves at most half of a buffer. */}}
          {{- $usable := max .maxHeaderBytes $reserved }}
          {{- /* An error page and its own headers must fit into one buffer. */}}
          {{- range (ingress).ErrorPages }}{{ $usable = max $usable (add (len .) 1024) }}{{ end }}
          tune.bufsize {{ add $usable $reserved }}
          tune.maxrewrite {{ $reserved }}
          # Otherwise the kernel buffers megabytes for each peer that has stopped reading.
          tune.notsent-lowat.client 32k
          tune.notsent-lowat.server 32k
          # Each stream to an HTTP/2 application has its own connection, as in nginx. If its client stops
          # reading, it therefore blocks no other stream, and holds 320 KiB instead of 3 MiB.
          tune.h2.be.max-concurrent-streams 1
          tune.h2.be.rxbuf 320k
          # By default, HAProxy switches to other requests after 50 rules, which could be between checking a share and taking a slot.
          tune.max-rules-at-once 1000
          # Required by normalize-uri.
          expose-experimental-directives
          {{- $versions := sortAlpha .tlsVersions }}
          {{- if not (regexMatch "^(TLSv1[.][0-3] ?)+$" (join " " $versions)) }}{{ fail "tlsVersions must be a list such as [TLSv1.2, TLSv1.3]" }}{{ end }}
          ssl-default-bind-options ssl-min-ver {{ first $versions }} ssl-max-ver {{ last $versions }}
          ssl-default-bind-ciphers {{ include "ciphers" . }}
      {{- with (ingress).Defaults.Revision }}
          # Routes share the rows of the defaults. A reload changes both in one step.
          set-var proc.defaults str({{ . }})
      {{- end }}

      # The pod's container "auth". This backend comes first, so that it inherits no HTTP settings.
      backend holdfast_auth
          mode tcp
          timeout connect 1s
          timeout server 35s
          server auth /var/lib/holdfast-auth/spoe.sock

      {{ if (ingress).ExternalNetworks -}}
      resolvers cluster
          parse-resolv-conf
          accepted_payload_size 4096

      {{ end -}}
      # The agent computes the traffic metrics from one line per response. See docs/design/agent.md.
      ring traffic
          format short
          size 2097152
          timeout connect 1s
          timeout server 1m
          server agent uxst@/var/lib/holdfast/run/traffic.sock

      log-profile traffic
          on http-after-res format "%ST %ts,{{ if .outlierDetection }}%s{{ end }},%[var(txn.shed)]/%rc %[request_date(ms)] %[date(0,ms)] %[var(txn.route)]"
          on error format "error %[fc_err_name] %ts"
          on any drop

      log-profile access
          on http-after-res drop
      {{- $builtinLog := and .accessLog (eq .accessLogFormat "text" "json") }}
      {{- if $builtinLog }}
          on any format '{{ include "accessLogFormat" . }}'
      {{- end }}

      # Settings for all frontends and backends.
      defaults services
          mode http
          log global
          option httplog
          # Do not log load balancer health checks, which connect and send nothing.
          option dontlognull
          balance roundrobin
          # Within a cluster, a pod either accepts a connection quickly or is gone. With this
          # timeout, skipping two dead pods takes less than a second.
          timeout connect 450ms
          # A failed node does not close its connections. TCP keepalives detect dead idle
          # connections before a request is sent on one.
          option srvtcpka
          srvtcpka-idle 5s
          srvtcpka-intvl 2s
          srvtcpka-cnt 3
          # During a rollout, several listed endpoints may already be gone. HAProxy has one limit for
          # all kinds of retries, and a request that crashes its application must not reach every pod.
      {{- if .retryUnanswered }}
          retry-on conn-failure empty-response
          retries 2
      {{- else }}
          retry-on conn-failure
          retries 10
      {{- end }}
          option redispatch 1
          # A stopping worker serves one more request on each idle connection. Closing the
          # connection right away could lose that request.
          option idle-close-on-response
          # Otherwise the kernel holds each small chunk of an HTTP/1.1 stream back for 200 ms.
          option http-no-delay
          # Limits how long a client can hold a connection without completing its TLS handshake.
          timeout client-hs 10s
          # Maximum inactivity within a request or response.
          timeout client 60s
          timeout server 60s
          # Limits how long a client that sends headers slowly can hold a connection.
          timeout http-request 10s
          # Close an unused connection silently. A client could take a 408 for the response to its first request.
          option http-ignore-probes
          {{- if not (regexMatch "^[1-9][0-9]{0,4}$" (toString .keepAliveSeconds)) }}{{ fail "keepAliveSeconds must be between 1 and 99999" }}{{ end }}
          timeout http-keep-alive {{ .keepAliveSeconds }}s
          # WebSockets may idle for an hour, but only briefly once the client has closed its side.
          timeout tunnel 1h
          timeout client-fin 10s

      # HAProxy warns if sections inherit from the same defaults both by name and by position.
      defaults frontends from services

      # Kubelet probes. Connections are closed quickly, so that other clients cannot block them.
      frontend status
          maxconn {{ .probeConnections }}
          timeout http-request 1s
          option httpclose
          # HTTP/2 connections would stay open while idle.
          option disable-h2-upgrade
      {{- range or .statusAddresses .listenAddresses }}
          bind "{{ . }}:8404" v6only
      {{- end }}
          option dontlog-normal
          http-request return status 200 content-type text/plain string ok if { path /healthz }
          http-request return status 200 content-type text/plain string ready if { path /ready }
          http-request return status 404

      # HAProxy's Prometheus metrics. A separate frontend keeps scrapers from blocking probes.
      frontend metrics
          maxconn 10
          timeout http-request 1s
          option httpclose
          option disable-h2-upgrade
      {{- range or .metricsAddresses .listenAddresses }}
          bind "{{ . }}:8405" v6only
      {{- end }}
          option dontlog-normal
          http-request use-service prometheus-exporter if { path /metrics }
          http-request return status 404

      {{- $_ := certificates (ingress).Certificates }}

      frontend web
          {{- $clients := sub .maxConnections (add .probeConnections 10) }}
          maxconn {{ $clients }}
          {{- with include "builtinErrors" . | trim }}{{ nindent 4 . }}{{ end }}
      {{- if .proxyProtocol }}
          # The PROXY header names the load balancer's port, but the rules below recognize HTTPS by ours.
          tcp-request session set-dst-port int({{ .httpsPort }}) if { ssl_fc }
          tcp-request session set-dst-port int({{ .httpPort }}) unless { ssl_fc } || { so_name handover }
      {{- end }}
          # A request from an old worker is already decrypted, but keeps its destination port.
          acl arrived_over_tls ssl_fc
          acl arrived_over_tls dst_port {{ .httpsPort }}
          # The scheme of the connection is unset for plain HTTP. A trusted proxy's headers override it for one request.
          tcp-request session set-var(sess.scheme) str(https) if arrived_over_tls
          no log
      {{- if and .accessLog (not $builtinLog) }}
          {{- /* A custom format may use converters such as regsub, which a log profile does not accept. */}}
          log-format '{{ include "accessLogFormat" . }}'
          http-request set-var(txn.user_agent) req.fhdr(User-Agent),bytes(0,256)
      {{- else }}
          # HAProxy formats this line twice per request, even if no log uses it. The log profiles have the real formats.
          log-format -
      {{- end }}
      {{- if $builtinLog }}
          {{- include "accessLogVariables" . | trim | nindent 4 }}
      {{- end }}
      {{- if .accessLog }}
          # This format also makes HAProxy collect the fields and log at the end of a request. That of a log profile does not.
          error-log-format '{{ include "accessLogFormat" . }}'
          log stdout len 16384 format raw profile access local0
      {{- end }}
          log ring@traffic profile traffic local0
          # A stopping worker disconnects the ring, so it sends datagrams. Each socket queues only a few.
          # In descending order, a thread that overtakes another one rarely misses its turn.
      {{- range untilStep 24 0 -1 }}
          log uxdg@/var/lib/holdfast/run/traffic-{{ . }}.sock format raw sample {{ . }}:24 profile traffic local0 notice
      {{- end }}
          http-after-response set-log-level notice if { stopping } !{ var(txn.handover) -m found }
          # Count a response when it starts, so that the duration of a stream is not taken for latency.
          http-after-response do-log
          # The line at the end of the request must not take a socket's turn.
          http-after-response set-log-level info if { stopping } !{ var(txn.handover) -m found }
      {{- $httpsAddresses := "" }}
      {{- range .listenAddresses }}
          bind "{{ . }}:{{ $.httpPort }}" v6only{{ if $.proxyProtocol }} accept-proxy{{ end }}
          {{- $httpsAddresses = print $httpsAddresses "," . ":" $.httpsPort }}
      {{- end }}
      {{- if and $httpsAddresses (ingress).Certificates }}
          {{- /* HAProxy loads the certificates once for each bind line, so one line has all addresses. */}}
          {{- /* The snippet clientCertificates rejects invalid client certificates, so the handshake does not. */}}
          bind "{{ trimPrefix "," $httpsAddresses }}" v6only{{ if $.proxyProtocol }} accept-proxy{{ end }} ssl crt-list {{ filePath "certificates.txt" }} ca-ignore-err all crt-ignore-err all alpn h2,http/1.1{{ if not (ingress).HasDefaultCertificate }} strict-sni{{ end }}
      {{- end }}
          # This socket trusts the client address that it is told. Only the pod's user can open its
          # directory. With hostNetwork, the whole node could reach an abstract or loopback socket.
          bind unix@/var/lib/holdfast/run/handover.sock accept-proxy{{ if .proxyProtocol }} name handover{{ end }}
          # After a reload, an old worker skips all rules and passes its requests on.
          http-request set-var(txn.handover) bool(true) if { stopping } { var(proc.replaced) -m bool }
          http-request set-timeout client 24h if { var(txn.handover) -m found }
          http-request set-log-level silent if { var(txn.handover) -m found }
          http-request allow if { var(txn.handover) -m found }
          # Keep the client's request ID only if it is safe to log.
          http-request set-var(txn.request_id) uuid unless { req.fhdr(X-Request-ID,1),set-var(txn.request_id) -m reg '^[A-Za-z0-9_.:=+/-]{1,128}$' }
          http-request set-header X-Request-ID %[var(txn.request_id)]
          unique-id-format %[var(txn.request_id)]
          # Break loops. If an endpoint points back to this proxy, a single request could use up
          # all connections.
          http-request return status 508 if { req.hdr_cnt(CDN-Loop) gt 10 }
          http-request add-header CDN-Loop holdfast
          # Remove the forwarding headers that applications trust, so that clients cannot spoof
          # them. Some applications treat _ and . as -. The pattern runs on every header name, so it
          # captures nothing, and (?=...) checks the end of a name before the costly last part.
          http-request del-header '^(?:proxy|(?:x[-_.])?forwarded(?:[-_.].*)?|x[-_.]original(?:[-_.].*)?|x[-_.](?:(?:url[-_.])?scheme|host|rewrite[-_.]url)|front[-_.]end[-_.]https|cf[-_.]pseudo[-_.]ipv4|x[-_.]envoy[-_.].*|(?:x[-_.])?ssl[-_.]client[-_.].*|(?=.*+(?<=ip|ipv6|addr))(?:.*[-_.])?(?:client|real|remote|user|proxyuser|socket|connecting|originating)[-_.]?(?:ip(?:v6)?|addr))$' -m reg{{ if .trustedProxies }} unless { src -f {{ filePath "trusted-proxies.txt" }} }{{ end }}
          # Clients must not suppress these headers either. The next proxy drops the headers
          # listed in Connection, and an h2c upgrade would bypass all proxy rules.
          http-request del-header Upgrade if { req.hdr(Upgrade) -i -m sub h2c }
          http-request del-header Connection
          http-request add-header Connection upgrade if { req.hdr(Upgrade) -m found }
          # Only a request from a trusted proxy can still have these headers, and it keeps them.
          http-request add-header X-Forwarded-Proto %[var(sess.scheme,http)]{{ if .trustedProxies }} unless { req.hdr(X-Forwarded-Proto) -m found }{{ end }}
          # HAProxy leaves a request at most one Host header. Asking for the first one saves a search of the other headers.
          http-request add-header X-Forwarded-Host %[req.fhdr(Host,1)]{{ if .trustedProxies }} unless { req.hdr(X-Forwarded-Host) -m found }{{ end }}
          acl plain_http req.fhdr(X-Forwarded-Proto),field(1,\,) http
          # Services and load balancers translate ports, so only the Host header has the client's port.
          http-request set-var(req.forwarded_port) str(80) if {{ if .trustedProxies }}plain_http{{ else }}!{ var(sess.scheme) -m found }{{ end }}
          http-request set-var(req.forwarded_port) req.fhdr(Host,1),field(-1,:) if { req.fhdr(Host,1) -m reg ':[0-9]{1,5}$' }
          http-request add-header X-Forwarded-Port %[var(req.forwarded_port,443)]{{ if .trustedProxies }} unless { req.fhdr(X-Forwarded-Port) -m found }{{ end }}
      {{- with .hsts }}
          {{- if not (regexMatch "^(?i)max-age=[0-9]+(; ?(includeSubDomains|preload))*$" (toString .)) }}{{ fail "hsts must look like max-age=31536000; includeSubDomains" }}{{ end }}
          http-request set-var(txn.hsts) bool(true) unless plain_http
          http-after-response set-header Strict-Transport-Security "{{ . }}" if { var(txn.hsts) -m found } !{ res.fhdr(Strict-Transport-Security) -m found }
      {{- end }}
      {{- if .retryUnanswered }}
          # Retry only GET and HEAD, because other methods may have side effects.
          http-request disable-l7-retry unless METH_GET
      {{- end }}
          http-request set-var(txn.host) req.fhdr(Host,1),field(1,:),lower,rtrim(.)
          # Route on the normalized path, because an application may read /x/../%61dmin as /admin.
          # The application still receives the original path. These rules have no effect unless
          # the path or query contains "%", ";", "\", "//", "/." or a character that must be escaped.
          http-request set-var(txn.pathq) pathq if { pathq -m reg '[%;\\"<>`{}[:^graph:]]|/[/.]' }
          acl unusual_path var(txn.pathq) -m found
          # Do not add a condition to these two. Some HAProxy releases then silently skip them.
          http-request normalize-uri percent-decode-unreserved
          http-request normalize-uri percent-to-uppercase
          # Many applications treat %2F as / and ignore path parameters after a semicolon.
          http-request set-path %[path,regsub(%2F,/,g)] if unusual_path { path -m sub %2F }
          http-request set-path %[path,regsub(;[^/]*,,g)] if unusual_path { path -m sub ; }
          http-request normalize-uri path-merge-slashes if unusual_path
          http-request normalize-uri path-strip-dot if unusual_path
          http-request normalize-uri path-strip-dotdot full if unusual_path
          http-request set-var(txn.path) path
          http-request set-pathq %[var(txn.pathq)] if unusual_path
      {{- include "requestRules" . }}
          {{- include "forwardedFor" . | trim | nindent 4 }}
          {{- with include "defaultResponseHeaders" (ingress).Defaults | trim }}{{ nindent 4 . }}{{ end }}
          {{- with include "defaultRequestHeaders" (ingress).Defaults.RequestHeaders | trim }}{{ nindent 4 . }}{{ end }}
          # Select the most specific host: the exact name, then its wildcard, then "*".
          acl known_site var(txn.host),set-var(txn.site),map_str({{ mapPath "hosts.map" }}) -m found
          acl known_site var(txn.host),regsub(^[^.]*,*),set-var(txn.site),map_str({{ mapPath "hosts.map" }}) -m found
          http-request set-var(txn.site) str(*) unless known_site
      {{- with .healthPath }}
          {{- if not (regexMatch "^/[A-Za-z0-9/_.~-]*$" .) }}{{ fail "healthPath must be a path such as /healthz" }}{{ end }}
          # An address counts even if it has an owner, because a tenant's wildcard such as *.0.0.7 matches it.
          acl unnamed_host var(txn.site) -m str *
          acl unnamed_host var(txn.host) -m reg '^[0-9.]+$'
          acl health_check var(txn.path) -m str {{ . }}
          http-request return status 200 if health_check unnamed_host !{ stopping } !{ var(proc.terminating) -m bool }
          http-request return status 503 if health_check unnamed_host
      {{- end }}
          # Select the route: an exact path, then the longest prefix, then the host's default.
          http-request set-var(txn.route) var(txn.site),concat(,txn.path,),map_str({{ mapPath "exact.map" }})
          http-request set-var(txn.route) var(txn.site),concat(,txn.path,/),map_beg({{ mapPath "prefix.map" }}),ltrim(=) unless { var(txn.route) -m found }
          http-request set-var(txn.route) var(txn.site),map_str({{ mapPath "hosts.map" }}) unless { var(txn.route) -m found }
          {{- include "regexPaths" . | trim | nindent 4 }}
          http-request set-var(txn.backend) var(txn.route),field(1,|)
          # If an application responded to CONNECT with 200, HAProxy would pass on further requests unchecked. WebSockets
          # over HTTP/2 count as GET.
          http-request return status 400 if METH_CONNECT
      {{- if not (ingress).Defaults.AllowHTTP }}
          # Redirect the hosts that ask for TLS.
          acl asks_for_tls var(txn.host),map_str({{ mapPath "tls.map" }}) -m found
          acl asks_for_tls var(txn.site),map_str({{ mapPath "tls.map" }}) -m found
          acl wildcard_asks_for_tls var(txn.host),regsub(^[^.]*,*),map_str({{ mapPath "tls.map" }}) -m found
          http-request set-var(txn.secure) bool(true) if asks_for_tls plain_http || { var(txn.site) -m str * } wildcard_asks_for_tls plain_http
          # A host needs plain HTTP to obtain its first certificate. Exempt an ACME HTTP-01
          # challenge if it is spelled exactly and has a route of its own.
          acl acme_request pathq -m reg '^/[.]well-known/acme-challenge/[A-Za-z0-9_-]+$'
          acl acme_route var(txn.site),concat(,txn.path,),map_str({{ mapPath "exact.map" }}) -m found
          acl acme_route var(txn.site),concat(,txn.path,/),map_str({{ mapPath "prefix.map" }}) -m found
          acl acme_route var(txn.site),concat(/.well-known/acme-challenge/),map_str({{ mapPath "prefix.map" }}) -m found
          http-request unset-var(txn.secure) if { var(txn.secure) -m found } METH_GET acme_request acme_route
          http-request redirect prefix https://%[var(txn.host)] code 308 if { var(txn.secure) -m found } !{ var(txn.route) -m sub ,allow-http, }
      {{- end }}
          {{- include "admission" $clients | trim | nindent 4 }}
          # ACME challenges are exempt from protections, so their directory accepts only GET and HEAD, without
          # an upgrade or a body. Over HTTP/2, a body needs no header that announces it.
          acl in_acme_directory var(txn.path) -i -m beg /.well-known/acme-challenge/
          acl in_acme_directory var(txn.path) -i -m str /.well-known/acme-challenge
          acl exceeds_challenge req.fhdr(Upgrade) -m found
          acl exceeds_challenge req.fhdr(Transfer-Encoding) -m found
          acl exceeds_challenge req.fhdr(Content-Length) -m reg [1-9]
          acl exceeds_challenge req.body_len gt 0
          http-request wait-for-body time 1s at-least 1 if in_acme_directory METH_GET !exceeds_challenge
          http-request deny if in_acme_directory exceeds_challenge || !METH_GET in_acme_directory
      {{- if (ingress).Defaults.BufferBody }}
          # The profiles with features wait after their access checks, and the proxy's own responses need no body.
          acl backend_has_rules var(txn.backend) -m reg '[.](?:light|features|affinity|hash)|^[^_]*_(?:route|redirect)$'
          {{- include "waitForBody" "!backend_has_rules" | nindent 4 }}
      {{- end }}
          # The remaining request rules concern only routes that have flags or are guarded.
          http-request allow unless { var(txn.route) -m sub |, ||| }
          {{- include "ambiguousPath" . | trim | nindent 4 }}
          acl has_source_list var(txn.route) -m sub ,allowlist, ,denylist, ,default-allow, ,default-deny,
          http-request deny deny_status 400 if unusual_path guarded ambiguous_path { bool(true),set-var(txn.ambiguous) -m found } !has_source_list
          # Only forward proxies get a whole URL over HTTP/1. In http://host?/public, HAProxy takes the query for the path.
          http-request deny deny_status 400 if !{ url -m beg / } !{ fc_http_major 2 } guarded { bool(true),set-var(txn.ambiguous) -m found } !has_source_list
          # The host %61dmin.example matches *.example, but URL parsers read admin.example.
          http-request deny deny_status 400 if guarded { req.fhdr(Host) -m reg '[^][\w.:-]' }
          # A quiet HTTP/2 stream also ends with the client's timeout, which only a frontend can set.
          http-request set-timeout client var(txn.route),{{ if (ingress).Defaults.Revision }}regsub(.*[^a-z0-9]_timeout_.*,||||_defaults),{{ end }}field(5,|),concat(|timeout),map_str({{ mapPath "settings.map" }}) if { var(txn.route) -m sub ,client-timeout, }
          http-request redirect scheme https code 308 if { var(txn.route) -m sub ,https-only, } plain_http
          {{- range splitList "\n" (include "access" .) }}{{ with trim . }}
          {{ . }}
          {{- end }}{{ end }}
          use_backend current_worker if { var(txn.handover) -m found }
          use_backend %[var(txn.backend)]
          # The Ingress conformance suite expects a Server header in every response.
          http-after-response set-header Server holdfast unless { res.fhdr(Server) -m found }
          # Disable keep-alive when connections run short.
          http-after-response set-header Connection close if { fe_conn gt {{ div (mul $clients 3) 4 }} } !{ status 101 }
      {{- with .compressedTypes }}
          {{- if not (regexMatch "^([a-z]+/[a-z0-9.+-]* ?)+$" (join " " .)) }}{{ fail "compressedTypes must be a list such as [text/, application/json]" }}{{ end }}
          filter comp-res
          compression algo-res gzip
          compression minsize-res 256
          {{- range . }}
          compression type-res {{ . }}
          {{- end }}
      {{- end }}
          # Keep this line last. After it, HAProxy finds no files until default-path is set again.
          filter spoe engine auth config {{ filePath "auth.spoe" }}

      global
          default-path config

      # The profiles of the routes' backends. HAProxy adds such backends without a reload.
      {{- range $kind := list "features" "affinity" "hash" }}
      {{- $rules := include "features" $ }}
      {{- if ne $kind "features" }}{{ $rules = print $rules (include $kind $) }}{{ end }}
      {{- range list "" "-tls" }}
      defaults {{ $kind }}{{ . }} from services
          {{- if . }}
          timeout connect 5s
          {{- end }}
          {{- range splitList "\n" $rules }}{{ if and (trim .) (not (hasPrefix "#" (trim .))) }}
          {{ trim . }}
          {{- end }}{{ end }}
      {{ end }}
      {{- end }}
      {{- range list "" "-tls" }}
      defaults light{{ . }} from services
          {{- if . }}
          timeout connect 5s
          {{- end }}
          {{- range splitList "\n" (include "light" $) }}{{ if and (trim .) (not (hasPrefix "#" (trim .))) }}
          {{ trim . }}
          {{- end }}{{ end }}
      {{ end }}
      defaults tls from services
          # The connect timeout includes the TLS handshake, which can be slow.
          timeout connect 5s

      defaults closed from services
          # A snippet's deny or return has its status as a flag.
      {{- range list 401 403 404 405 410 503 }}
          http-request return status {{ . }} {{ include "errorBody" (list . "this path is not available") }} if { var(txn.route) -m sub |,{{ . }}, }
      {{- end }}
          http-request return status 403 {{ include "errorBody" (list 403 "this route is closed; see the events of its Ingress") }}

      # This profile comes last, because it applies to all later sections that name none.
      defaults plain from services

      {{ backend (ingress).Backends }}

      # The servers and access rules of an old worker are never updated. It therefore passes the
      # last request of each idle connection on to the current worker, which applies all rules.
      # When that worker stops too, the agent resets proc.replaced.
      backend current_worker
          retry-on conn-failure
          timeout server 24h
          timeout tunnel 24h
          http-reuse never
          use-server http2 if { fc_http_major 2 }
          server http1 unix@/var/lib/holdfast/run/handover.sock send-proxy-v2
          server http2 unix@/var/lib/holdfast/run/handover.sock send-proxy-v2 proto h2 ws h1 weight 0

      backend requests
          stick-table type string len 160 size 10k expire 1m store conn_cur

      backend rate_limits
          stick-table type binary len 20 size 50k expire 10m nopurge store conn_cur,gpt(3)

      backend rate_limits_overflow
          stick-table type binary len 20 size 50k expire 10m store conn_cur,gpt(3)

      backend no_route
          http-request return status 404 {{ include "errorBody" (list 404 "no such host or path") }}
      {{- /* A misspelled setting would otherwise be ignored. */}}
      {{- range $name, $_ := omit . "template" "custom" "ingress" "listenAddresses" "statusAddresses" "metricsAddresses"
          "maxHeaderBytes" "keepAliveSeconds" "hsts" "healthPath" "retryUnanswered" "rateLimitStatus" "compressedTypes" "tlsVersions" "tlsCiphers"
          "httpPort" "httpsPort" "trustedProxies" "proxyProtocol" "accessLog" "accessLogFormat" "maxConnections" "probeConnections" "outlierDetection" }}
      {{- fail (printf "templatingSettings.extraContext has the unknown setting %s; correct its name, or move it to extraContext.custom" $name) }}
      {{- end }}
