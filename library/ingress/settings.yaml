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
