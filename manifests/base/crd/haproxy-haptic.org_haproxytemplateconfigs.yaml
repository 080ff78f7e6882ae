---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
    haproxy-haptic.org/schema-revision: "5"
  name: haproxytemplateconfigs.haproxy-haptic.org
spec:
  group: haproxy-haptic.org
  names:
    kind: HAProxyTemplateConfig
    listKind: HAProxyTemplateConfigList
    plural: haproxytemplateconfigs
    shortNames:
    - htplcfg
    - haptpl
    singular: haproxytemplateconfig
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Validated")].status
      name: Validated
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          HAProxyTemplateConfig defines which resources to watch, how to render an HAProxy configuration from
          them, and which pods to deploy it to. Stored configurations and checkpoints are trusted only if they
          belong to this object's UID.
        properties:
          apiVersion:
            description: |-
              APIVersion defines the versioned schema of this representation of an object.
              Servers should convert recognized schemas to the latest internal value, and
              may reject unrecognized values.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#resources
            type: string
          kind:
            description: |-
              Kind is a string value representing the REST resource this object represents.
              Servers may infer this from the endpoint the client submits requests to.
              Cannot be updated.
              In CamelCase.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds
            type: string
          metadata:
            type: object
          spec:
            description: spec defines the templates, their inputs and the target pods.
            properties:
              controller:
                description: controller configures leader election and how configurations
                  are stored.
                properties:
                  configPublishing:
                    description: configPublishing configures how configurations are
                      stored in the cluster.
                    properties:
                      compressionThreshold:
                        description: |-
                          compressionThreshold is the size in bytes above which content is stored compressed. 0
                          disables compression. Defaults to 4096 (4 KiB).
                        format: int64
                        minimum: 0
                        type: integer
                      earlierCheckpoints:
                        description: |-
                          earlierCheckpoints is how many replaced checkpoints are kept for rollbacks, in addition to
                          the previous one and those in use. 0 keeps none, as does strict mode. Defaults to 10.
                        format: int32
                        maximum: 16
                        minimum: 0
                        type: integer
                      earlierCheckpointsMaxAge:
                        description: |-
                          earlierCheckpointsMaxAge is how long such a checkpoint, including its private keys, is kept
                          after it was replaced. 0s keeps none. Defaults to 24h.
                          It must be between 0s and 8760h.
                        maxLength: 32
                        type: string
                        x-kubernetes-validations:
                        - message: must be between 0s and 8760h, with the unit ms,
                            s, m or h, such as 168h for 7 days
                          optionalOldSelf: true
                          rule: oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$')
                            && duration(self) >= duration('0s') && duration(self)
                            <= duration('8760h')
                    type: object
                  leaderElection:
                    description: leaderElection configures leader election among the
                      controller replicas.
                    properties:
                      enabled:
                        default: true
                        description: enabled turns leader election on. Set it to false
                          only if a single controller replica runs.
                        type: boolean
                      leaseDuration:
                        description: |-
                          leaseDuration is how long other replicas wait after the last renewal before they take over
                          the Lease. Defaults to 15s.
                          It must be between 5s and 5m, and at least 1s longer than renewDeadline.
                        maxLength: 32
                        type: string
                        x-kubernetes-validations:
                        - message: must be between 5s and 5m, with the unit ms, s,
                            m or h, such as 15s
                          optionalOldSelf: true
                          rule: oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$')
                            && duration(self) >= duration('5s') && duration(self)
                            <= duration('5m')
                      renewDeadline:
                        description: |-
                          renewDeadline is how long the leader keeps trying to renew the Lease before it stops
                          leading. Defaults to 10s.
                          It must be between 4s and 4m, and at least twice retryPeriod.
                        maxLength: 32
                        type: string
                        x-kubernetes-validations:
                        - message: must be between 4s and 4m, with the unit ms, s,
                            m or h, such as 10s
                          optionalOldSelf: true
                          rule: oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$')
                            && duration(self) >= duration('4s') && duration(self)
                            <= duration('4m')
                      retryPeriod:
                        description: |-
                          retryPeriod is the time between attempts to acquire or renew the Lease. Defaults to 2s.
                          It must be between 500ms and 1m.
                        maxLength: 32
                        type: string
                        x-kubernetes-validations:
                        - message: must be between 500ms and 1m, with the unit ms,
                            s, m or h, such as 2s
                          optionalOldSelf: true
                          rule: oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$')
                            && duration(self) >= duration('500ms') && duration(self)
                            <= duration('1m')
                    type: object
                    x-kubernetes-validations:
                    - message: leaseDuration (default 15s) must be at least 1s longer
                        than renewDeadline (default 10s); set both
                      optionalOldSelf: true
                      rule: 'oldSelf.hasValue() && oldSelf.value() == self || duration(has(self.leaseDuration)
                        ? self.leaseDuration : ''15s'') >= duration(has(self.renewDeadline)
                        ? self.renewDeadline : ''10s'') + duration(''1s'')'
                    - message: renewDeadline (default 10s) must be at least twice
                        retryPeriod (default 2s); set both
                      optionalOldSelf: true
                      rule: 'oldSelf.hasValue() && oldSelf.value() == self || duration(has(self.renewDeadline)
                        ? self.renewDeadline : ''10s'') >= duration(has(self.retryPeriod)
                        ? self.retryPeriod : ''2s'') + duration(has(self.retryPeriod)
                        ? self.retryPeriod : ''2s'')'
                type: object
              dataplane:
                description: dataplane configures how configurations are deployed
                  to the HAProxy pods.
                properties:
                  configPublishInterval:
                    description: |-
                      configPublishInterval is the minimum time between two writes of the configuration to its HAProxyCfg.
                      It is also the longest wait between two checkpoints, and in strict mode the fixed wait. Defaults to
                      10s. It must be between 0s and 5m.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: must be between 0s and 5m, with the unit ms, s, m or
                        h, such as 10s
                      optionalOldSelf: true
                      rule: oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$')
                        && duration(self) >= duration('0s') && duration(self) <= duration('5m')
                  deploymentTimeout:
                    description: |-
                      deploymentTimeout is the time limit for one deployment to one pod. Defaults to 30s.
                      It must be between 10s and 2m.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: must be between 10s and 2m, with the unit ms, s, m
                        or h, such as 30s
                      optionalOldSelf: true
                      rule: oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$')
                        && duration(self) >= duration('10s') && duration(self) <=
                        duration('2m')
                  driftPreventionInterval:
                    description: |-
                      driftPreventionInterval is how often the controller verifies that each pod still runs the
                      desired configuration. Defaults to 60s.
                      It must be between 5s and 10m.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: must be between 5s and 10m, with the unit ms, s, m
                        or h, such as 60s
                      optionalOldSelf: true
                      rule: oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$')
                        && duration(self) >= duration('5s') && duration(self) <= duration('10m')
                  minDeploymentInterval:
                    description: |-
                      minDeploymentInterval is the minimum time between two HAProxy reloads of a pod. Changes
                      that need no reload wait only for a pending reload, and streamed endpoints never wait. Defaults to 2s.
                      It must be between 100ms and 30s.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: must be between 100ms and 30s, with the unit ms, s,
                        m or h, such as 2s
                      optionalOldSelf: true
                      rule: oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$')
                        && duration(self) >= duration('100ms') && duration(self) <=
                        duration('30s')
                type: object
              files:
                additionalProperties:
                  description: Template holds a Go template.
                  properties:
                    template:
                      description: template is the template text, in Go text/template
                        syntax.
                      minLength: 1
                      type: string
                  required:
                  - template
                  type: object
                description: files are the templates of general files such as error
                  pages, keyed by file name.
                type: object
              haproxyConfig:
                description: |-
                  haproxyConfig is the template of the main HAProxy configuration file, for a custom template.
                  Set either this field or ingress.
                properties:
                  template:
                    description: template is the template text, in Go text/template
                      syntax.
                    minLength: 1
                    type: string
                required:
                - template
                type: object
              httpResources:
                additionalProperties:
                  description: |-
                    HTTPResource is a document that the controller fetches periodically. New content takes effect once a
                    configuration rendered from it has passed HAProxy's configuration check. Until then, and while the
                    document cannot be fetched, the last accepted content stays in use.
                  properties:
                    acceptAfter:
                      description: |-
                        acceptAfter is how long a response that violates maxLossPercent must stay unchanged,
                        ignoring comment lines, before it is accepted anyway. Defaults to 1h.
                        It must be between 0s and 8760h.
                      maxLength: 32
                      type: string
                      x-kubernetes-validations:
                      - message: must be between 0s and 8760h, with the unit ms, s,
                          m or h, such as 1h, or 24h for a day
                        optionalOldSelf: true
                        rule: oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$')
                          && duration(self) >= duration('0s') && duration(self) <=
                          duration('8760h')
                    allowEmpty:
                      description: |-
                        allowEmpty accepts a response that is empty or contains only whitespace. By default such a
                        response is rejected.
                      type: boolean
                    allowRedirectsTo:
                      description: |-
                        allowRedirectsTo lists the hosts, other than the host of url, to which the server may
                        redirect. Redirects to loopback and link-local addresses are never followed.
                      items:
                        type: string
                      maxItems: 16
                      type: array
                      x-kubernetes-list-type: set
                    critical:
                      description: |-
                        critical makes rendering fail until the document has been fetched once. If false, the
                        document is treated as empty until then.
                      type: boolean
                    interval:
                      description: |-
                        interval is the time between fetches. Defaults to 60s.
                        It must be between 1s and 720h.
                      maxLength: 32
                      type: string
                      x-kubernetes-validations:
                      - message: must be between 1s and 720h, with the unit ms, s,
                          m or h, such as 5m, or 24h for a day
                        optionalOldSelf: true
                        rule: oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$')
                          && duration(self) >= duration('1s') && duration(self) <=
                          duration('720h')
                    maxBytes:
                      description: |-
                        maxBytes is the maximum size of the document. A larger response is rejected. Defaults to
                        1048576 (1 MiB).
                      format: int64
                      maximum: 8388608
                      minimum: 1
                      type: integer
                    maxLossPercent:
                      description: |-
                        maxLossPercent rejects a response that is more than this percentage smaller than the last
                        accepted content. If unset, the document may shrink by any amount.
                      format: int32
                      maximum: 99
                      minimum: 1
                      type: integer
                    minBytes:
                      description: minBytes is the minimum size of the document. A
                        smaller response is rejected.
                      format: int64
                      maximum: 8388608
                      minimum: 1
                      type: integer
                    retain:
                      description: |-
                        retain stores the last accepted content in a Secret, so that a new leader can render while
                        the URL is unreachable. Set it to false if outdated content is worse than no new
                        configuration. Defaults to true.
                      type: boolean
                    timeout:
                      description: |-
                        timeout is the time limit for one fetch, including redirects. Defaults to 5s.
                        It must be between 100ms and 1m.
                      maxLength: 32
                      type: string
                      x-kubernetes-validations:
                      - message: must be between 100ms and 1m, with the unit ms, s,
                          m or h, such as 5s
                        optionalOldSelf: true
                        rule: oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$')
                          && duration(self) >= duration('100ms') && duration(self)
                          <= duration('1m')
                    url:
                      description: url is the http or https URL of the document. Its
                        query is never shown in logs, events or conditions.
                      maxLength: 2048
                      pattern: ^https?://
                      type: string
                      x-kubernetes-validations:
                      - message: must not contain a user or password, because auditors
                          can read the template; set HTTP_RESOURCE_CREDENTIALS on
                          the controller instead
                        rule: '!self.matches(''^[^/]*//[^/?#]*@'')'
                  required:
                  - url
                  type: object
                description: |-
                  httpResources are documents that the controller fetches over HTTP, keyed by the name that
                  templates use for them.
                maxProperties: 32
                type: object
              ingress:
                description: |-
                  ingress serves Ingresses with the template that is built into the controller. "ingress: {}" is a
                  working fleet. The spec's maps, files, snippets, watches and probes are added to those of the
                  built-in template, and must have other names. Set either this field or haproxyConfig.
                properties:
                  accessLog:
                    description: accessLog configures the log of requests.
                    properties:
                      enabled:
                        description: enabled logs every request to HAProxy's standard
                          output. Defaults to true.
                        type: boolean
                      format:
                        description: format is text, json, or an HAProxy log format.
                          Defaults to text.
                        maxLength: 8192
                        type: string
                        x-kubernetes-validations:
                        - message: must be text, json, or an HAProxy log format on
                            one line and without single quotation marks
                          rule: self.matches(r'^(text|json|\s*[^\x27\n]*%[^\x27\n]*\s*)$')
                    type: object
                  additionalClasses:
                    description: additionalClasses are served like class, with the
                      same hosts, capacity and addresses. Defaults to none.
                    items:
                      description: ObjectName is the name of a Kubernetes object.
                      maxLength: 253
                      type: string
                      x-kubernetes-validations:
                      - message: must be a name of lower-case letters, digits, dashes
                          and dots
                        rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                    maxItems: 64
                    type: array
                    x-kubernetes-list-type: atomic
                  class:
                    description: |-
                      class is the IngressClass to serve. If it is the cluster's default class, Ingresses without a
                      class are served too. Defaults to holdfast.
                    maxLength: 253
                    type: string
                    x-kubernetes-validations:
                    - message: must be a name of lower-case letters, digits, dashes
                        and dots
                      rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                  defaults:
                    description: defaults are annotations and headers for all Ingresses.
                    properties:
                      annotations:
                        additionalProperties:
                          description: AnnotationValue is the value of a default annotation.
                          maxLength: 49152
                          type: string
                        description: |-
                          annotations are ingress-nginx annotations without their prefix, such as {proxy-body-size: 8m} or
                          {allowlist-source-range: "192.0.2.0/24,198.51.100.7"}. Quote numbers and booleans. Annotations that
                          create or select routes cannot have a default. Defaults to none.
                        maxProperties: 128
                        type: object
                        x-kubernetes-validations:
                        - message: allowlist-source-range, whitelist-source-range
                            and denylist-source-range must list IP addresses or CIDRs,
                            such as 192.0.2.0/24,2001:db8::/32
                          rule: '[''allowlist-source-range'', ''whitelist-source-range'',
                            ''denylist-source-range''].all(k, !(k in self) || self[k].matches(''^[,[:space:]]*(((25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])([.](25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])){3}(/(3[0-2]|[12]?[0-9]))?|[0-9a-fA-F]{0,4}(:[0-9a-fA-F]{0,4}){2,8}([.][0-9]+){0,3}(/(12[0-8]|(1[01]|[1-9])?[0-9]))?)([,[:space:]]+|$))+$''))'
                      exemptPaths:
                        description: |-
                          exemptPaths are path prefixes, each with an optional host, whose routes skip the default protections.
                          Defaults to none.
                        items:
                          maxLength: 1024
                          type: string
                          x-kubernetes-validations:
                          - message: must be a path such as /healthz or login.example.org/
                            rule: self.matches('^[a-z0-9*.-]*/([A-Za-z0-9_~.-]+/?)*$')
                        maxItems: 256
                        type: array
                        x-kubernetes-list-type: atomic
                      locked:
                        description: |-
                          locked lists the defaults that no Ingress can override: keys of annotations, "requestHeaders" or
                          "responseHeaders". Defaults to none.
                        items:
                          type: string
                        maxItems: 130
                        type: array
                        x-kubernetes-list-type: atomic
                      requestHeaders:
                        additionalProperties:
                          type: string
                        description: requestHeaders replace headers of requests. An
                          empty value removes the header. Defaults to none.
                        maxProperties: 128
                        type: object
                      responseHeaders:
                        additionalProperties:
                          type: string
                        description: responseHeaders replace headers of responses.
                          An empty value removes the header. Defaults to none.
                        maxProperties: 128
                        type: object
                    type: object
                  gatewayAPI:
                    description: |-
                      gatewayAPI also serves HTTPRoutes and GRPCRoutes, on Gateways and their ListenerSets, with the same addresses and
                      settings. The Gateway API's CRDs must be installed. Set it to {} for the defaults. It is off by default.
                    properties:
                      class:
                        description: |-
                          class is the GatewayClass to serve. Its controllerName must be github.com/holdfast-project/holdfast/ followed by this
                          name. Defaults to holdfast.
                        maxLength: 200
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                      exclusive:
                        description: exclusive serves no Ingresses, which would be
                          a way around the listeners' allowedRoutes. Defaults to false.
                        type: boolean
                      gateways:
                        description: |-
                          gateways are the Gateways of the class that share the fleet's address, each as namespace/name, namespace/* or *.
                          Never select an internal Gateway in a public fleet. Whoever can write a selected Gateway can take the host of any
                          route. Of two equal listeners, that of the earlier entry is served. The chart requires this field. Defaults to *.
                        items:
                          maxLength: 317
                          pattern: ^([*]|[-a-z0-9]+/([*]|[-a-z0-9.]+))$
                          type: string
                        maxItems: 256
                        type: array
                        x-kubernetes-list-type: atomic
                      passthrough:
                        description: |-
                          passthrough serves listeners with the protocol TLS, whose TLSRoutes get connections without decryption. requestRules,
                          tls and default headers do not apply to those hosts. All other HTTPS connections then take a second hop within
                          HAProxy, which costs CPU. It cannot be combined with listeners.tlsAtLoadBalancer. Defaults to false.
                        type: boolean
                    type: object
                  limits:
                    description: limits bounds connections, headers, and what each
                      namespace may use.
                    properties:
                      authResponseBytes:
                        description: |-
                          authResponseBytes is the room for the tokens and cookies from an authentication server. Defaults
                          to 0, with which they share 8 KiB with all other added headers.
                        format: int32
                        maximum: 65536
                        minimum: 0
                        type: integer
                      capacity:
                        description: |-
                          capacity is Standard, for about 3,000 applications, or Large, for about 8,000. Large needs pods with more memory,
                          and has no effect until the controllers run with --large-fleet. The chart's value capacity sets all of that.
                          A change to Standard is rejected until the fleet fits. Strict mode ignores Large. Defaults to Standard.
                        enum:
                        - Standard
                        - Large
                        type: string
                      keepAliveSeconds:
                        description: |-
                          keepAliveSeconds is how long a client's connection may be idle between requests. It must exceed the
                          idle timeout of an HTTP load balancer in front of the fleet. Defaults to 65.
                        format: int32
                        maximum: 99999
                        minimum: 1
                        type: integer
                      maxConnections:
                        description: |-
                          maxConnections is the connection limit of each proxy. It includes probeConnections, and 10 for
                          metrics. Raise the proxy's memory limit with it. Defaults to 5000.
                        format: int32
                        maximum: 1000000
                        minimum: 60
                        type: integer
                      maxHeaderBytes:
                        description: |-
                          maxHeaderBytes is the size limit for the headers of a request or response. The memory of each
                          request grows with it. Defaults to 24576.
                        format: int32
                        maximum: 262144
                        minimum: 8192
                        type: integer
                      namespaces:
                        additionalProperties:
                          description: NamespaceLimits bounds what one namespace may
                            use.
                          properties:
                            endpoints:
                              description: |-
                                endpoints is the maximum number of servers in the namespace's backends. Each backend keeps at
                                least one. Defaults to 0, which means no limit.
                              format: int32
                              minimum: 0
                              type: integer
                            routes:
                              description: routes is the maximum number of routes.
                                Defaults to 0, which means no limit.
                              format: int32
                              minimum: 0
                              type: integer
                          type: object
                        description: |-
                          namespaces bounds what each namespace may use. The key "*" applies to the namespaces that have no
                          entry of their own. Defaults to 1000 routes and 3000 endpoints for each namespace.
                        maxProperties: 4096
                        type: object
                      probeConnections:
                        description: probeConnections is the number of connections
                          that are reserved for the kubelet's probes. Defaults to
                          200.
                        format: int32
                        maximum: 10000
                        minimum: 10
                        type: integer
                      threads:
                        description: |-
                          threads is the number of HAProxy's threads in each proxy. With 0, HAProxy starts one for each CPU
                          that it may run on, up to 16, regardless of the container's CPU limit. Defaults to 0.
                        format: int32
                        maximum: 64
                        minimum: 0
                        type: integer
                    type: object
                    x-kubernetes-validations:
                    - message: maxConnections must exceed probeConnections by at least
                        50; their defaults are 5000 and 200
                      rule: '(has(self.maxConnections) ? self.maxConnections : 5000)
                        >= (has(self.probeConnections) ? self.probeConnections : 200)
                        + 50'
                  listeners:
                    description: listeners configures the proxies' addresses and ports,
                      and how load balancers connect to them.
                    properties:
                      addresses:
                        description: |-
                          addresses are the pod's addresses for HTTP and HTTPS. Omit "::" if the nodes have no IPv6.
                          Defaults to ["0.0.0.0", "::"].
                        items:
                          description: ListenAddress is an IP address, or an environment
                            variable of the proxy, such as ${POD_IP}.
                          maxLength: 64
                          type: string
                          x-kubernetes-validations:
                          - message: must be an IP address without a port, or an environment
                              variable such as ${POD_IP}
                            rule: self.matches('^((25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])([.](25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])){3}|[0-9a-fA-F]{0,4}(:[0-9a-fA-F]{0,4}){2,8}([.][0-9]+){0,3}|[$][{][A-Za-z_][A-Za-z0-9_]*[}])$')
                        maxItems: 16
                        type: array
                        x-kubernetes-list-type: atomic
                      healthPath:
                        description: |-
                          healthPath is the path for the health checks of load balancers, on both ports. It does not apply to
                          the hosts of Ingresses. Set it to "" for none. Defaults to /holdfast-healthz.
                        maxLength: 256
                        type: string
                        x-kubernetes-validations:
                        - message: must be a path such as /healthz, or empty
                          rule: self.matches('^(/[A-Za-z0-9/_.~-]*)?$')
                      httpPort:
                        description: httpPort is the port for HTTP. It must match
                          the pods' port "http". Defaults to 8080.
                        format: int32
                        maximum: 65535
                        minimum: 1
                        type: integer
                        x-kubernetes-validations:
                        - message: must differ from the proxy's internal ports 8404,
                            8405, 9444 and 9445
                          rule: '!(self in [8404, 8405, 9444, 9445])'
                      httpsPort:
                        description: httpsPort is the port for HTTPS. It must match
                          the pods' port "https". Defaults to 8443.
                        format: int32
                        maximum: 65535
                        minimum: 1
                        type: integer
                        x-kubernetes-validations:
                        - message: must differ from the proxy's internal ports 8404,
                            8405, 9444 and 9445
                          rule: '!(self in [8404, 8405, 9444, 9445])'
                      metricsAddresses:
                        description: metricsAddresses are the addresses for HAProxy's
                          metrics, on port 8405. Defaults to the value of addresses.
                        items:
                          description: ListenAddress is an IP address, or an environment
                            variable of the proxy, such as ${POD_IP}.
                          maxLength: 64
                          type: string
                          x-kubernetes-validations:
                          - message: must be an IP address without a port, or an environment
                              variable such as ${POD_IP}
                            rule: self.matches('^((25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])([.](25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])){3}|[0-9a-fA-F]{0,4}(:[0-9a-fA-F]{0,4}){2,8}([.][0-9]+){0,3}|[$][{][A-Za-z_][A-Za-z0-9_]*[}])$')
                        maxItems: 16
                        type: array
                        x-kubernetes-list-type: atomic
                      proxyProtocol:
                        description: |-
                          proxyProtocol requires a PROXY protocol header on both ports. Anyone who can connect to them can
                          then claim any client address, so only the load balancer must be able to. Defaults to false.
                        type: boolean
                      statusAddresses:
                        description: statusAddresses are the addresses for the kubelet's
                          probes, on port 8404. Defaults to the value of addresses.
                        items:
                          description: ListenAddress is an IP address, or an environment
                            variable of the proxy, such as ${POD_IP}.
                          maxLength: 64
                          type: string
                          x-kubernetes-validations:
                          - message: must be an IP address without a port, or an environment
                              variable such as ${POD_IP}
                            rule: self.matches('^((25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])([.](25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])){3}|[0-9a-fA-F]{0,4}(:[0-9a-fA-F]{0,4}){2,8}([.][0-9]+){0,3}|[$][{][A-Za-z_][A-Za-z0-9_]*[}])$')
                        maxItems: 16
                        type: array
                        x-kubernetes-list-type: atomic
                      tlsAtLoadBalancer:
                        description: |-
                          tlsAtLoadBalancer makes httpsPort expect no TLS, because a network load balancer has ended it. Every
                          request on that port counts as HTTPS. The proxies then serve no certificates, and hosts that verify
                          client certificates respond with 403. Defaults to false.
                        type: boolean
                      trustedProxies:
                        description: |-
                          trustedProxies are the IP addresses and CIDRs whose X-Forwarded-* and Forwarded headers are trusted.
                          Applications and source lists then see the client that X-Forwarded-For names. Defaults to none.
                        items:
                          description: Network is an IP address or a CIDR.
                          maxLength: 49
                          type: string
                          x-kubernetes-validations:
                          - message: must be an IP address or a CIDR, such as 192.0.2.0/24
                              or 2001:db8::/32
                            rule: self.matches('^((25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])([.](25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])){3}(/(3[0-2]|[12]?[0-9]))?|[0-9a-fA-F]{0,4}(:[0-9a-fA-F]{0,4}){2,8}([.][0-9]+){0,3}(/(12[0-8]|(1[01]|[1-9])?[0-9]))?)$')
                        maxItems: 2048
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                    x-kubernetes-validations:
                    - message: httpPort and httpsPort must differ; their defaults
                        are 8080 and 8443
                      rule: '(has(self.httpPort) ? self.httpPort : 8080) != (has(self.httpsPort)
                        ? self.httpsPort : 8443)'
                  publish:
                    description: publish selects the addresses that are written to
                      the status of all served Ingresses.
                    properties:
                      addresses:
                        description: addresses are IP addresses and host names to
                          publish instead of those of service. Defaults to none.
                        items:
                          maxLength: 253
                          type: string
                          x-kubernetes-validations:
                          - message: must be an IP address or a host name, such as
                              192.0.2.1 or lb.example.com
                            rule: self.matches('^([a-z0-9.-]+|[0-9a-fA-F:.]+)$')
                        maxItems: 256
                        type: array
                        x-kubernetes-list-type: atomic
                      service:
                        description: |-
                          service is the Service through which clients reach the proxies. Its load balancer addresses and
                          external IPs are published. While it has none, Ingresses keep their addresses. Those without an
                          address get its cluster IPs, unless its type is LoadBalancer.
                          Defaults to {name: proxy}.
                        properties:
                          name:
                            description: name is the object's name, or "" for no object.
                            maxLength: 253
                            type: string
                            x-kubernetes-validations:
                            - message: must be a lower-case name such as wildcard-tls;
                                the namespace has its own field
                              rule: self.matches('^([a-z0-9]([-a-z0-9.]*[a-z0-9])?)?$')
                          namespace:
                            description: namespace is the object's namespace. Defaults
                              to the namespace of the HAProxyTemplateConfig.
                            maxLength: 63
                            type: string
                            x-kubernetes-validations:
                            - message: must be the name of one namespace, such as
                                shop
                              rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                        required:
                        - name
                        type: object
                    type: object
                  requestRules:
                    description: |-
                      requestRules are lines of HAProxy configuration that run for every request before routing, such as
                      "http-request deny if { path_beg /.git }". The text is a Go template, so it can use the spec's
                      maps, files and snippets. Defaults to none.
                    maxLength: 262144
                    type: string
                  tenants:
                    description: tenants assigns hosts to namespaces, and grants permissions
                      that namespaces lack by default.
                    properties:
                      authURLs:
                        description: |-
                          authURLs are the authentication servers that every namespace may name in auth-url, besides its own.
                          An entry without a path, or whose path ends with a slash, also allows the paths below it. Defaults to none.
                        items:
                          maxLength: 2048
                          type: string
                          x-kubernetes-validations:
                          - message: must be a URL without credentials, variables
                              or a query, such as http://oauth2-proxy.sso.svc:4180/
                            rule: self.matches('^https?://[^/@$?]+(/[^$?]*)?$')
                        maxItems: 256
                        type: array
                        x-kubernetes-list-type: atomic
                      externalNames:
                        description: externalNames allows routes to Services of type
                          ExternalName.
                        properties:
                          allowedNetworks:
                            description: allowedNetworks are the only networks that
                              such routes may reach. Defaults to all public addresses.
                            items:
                              description: Network is an IP address or a CIDR.
                              maxLength: 49
                              type: string
                              x-kubernetes-validations:
                              - message: must be an IP address or a CIDR, such as
                                  192.0.2.0/24 or 2001:db8::/32
                                rule: self.matches('^((25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])([.](25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])){3}(/(3[0-2]|[12]?[0-9]))?|[0-9a-fA-F]{0,4}(:[0-9a-fA-F]{0,4}){2,8}([.][0-9]+){0,3}(/(12[0-8]|(1[01]|[1-9])?[0-9]))?)$')
                            maxItems: 1024
                            type: array
                            x-kubernetes-list-type: atomic
                          deniedNetworks:
                            description: |-
                              deniedNetworks take precedence over allowedNetworks. Loopback, link-local and multicast addresses are
                              always denied. Defaults to none.
                            items:
                              description: Network is an IP address or a CIDR.
                              maxLength: 49
                              type: string
                              x-kubernetes-validations:
                              - message: must be an IP address or a CIDR, such as
                                  192.0.2.0/24 or 2001:db8::/32
                                rule: self.matches('^((25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])([.](25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])){3}(/(3[0-2]|[12]?[0-9]))?|[0-9a-fA-F]{0,4}(:[0-9a-fA-F]{0,4}){2,8}([.][0-9]+){0,3}(/(12[0-8]|(1[01]|[1-9])?[0-9]))?)$')
                            maxItems: 1024
                            type: array
                            x-kubernetes-list-type: atomic
                          namespaces:
                            description: namespaces may route to such Services. "*"
                              stands for all namespaces. Defaults to none.
                            items:
                              maxLength: 63
                              type: string
                              x-kubernetes-validations:
                              - message: must be the name of a namespace, or * for
                                  all namespaces
                                rule: self.matches('^([*]|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$')
                            maxItems: 4096
                            type: array
                            x-kubernetes-list-type: atomic
                        type: object
                      hostOwners:
                        additionalProperties:
                          description: NamespaceName is the name of a namespace.
                          maxLength: 63
                          type: string
                          x-kubernetes-validations:
                          - message: must be the name of one namespace, such as shop
                            rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                        description: |-
                          hostOwners maps hosts to the namespaces that may serve them. A wildcard covers names of any depth,
                          and the most specific entry wins. Defaults to none, so a host stays with the namespace that serves it,
                          and a new host goes to the namespace of its oldest Ingress or route.
                        maxProperties: 10000
                        type: object
                      hostlessNamespaces:
                        description: |-
                          hostlessNamespaces may have rules without a host, and so receive the requests for all hosts that have
                          no owner. "*" stands for all namespaces. Defaults to none.
                        items:
                          maxLength: 63
                          type: string
                          x-kubernetes-validations:
                          - message: must be the name of a namespace, or * for all
                              namespaces
                            rule: self.matches('^([*]|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$')
                        maxItems: 4096
                        type: array
                        x-kubernetes-list-type: atomic
                      largeCertificateNamespaces:
                        description: |-
                          largeCertificateNamespaces may use a certificate chain with its key, or a revocation list, of more than
                          12 KiB. Each change of such a file reloads HAProxy. "*" stands for all namespaces. Defaults to none.
                        items:
                          maxLength: 63
                          type: string
                          x-kubernetes-validations:
                          - message: must be the name of a namespace, or * for all
                              namespaces
                            rule: self.matches('^([*]|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$')
                        maxItems: 4096
                        type: array
                        x-kubernetes-list-type: atomic
                      passthroughNamespaces:
                        description: |-
                          passthroughNamespaces may use the annotation ssl-passthrough, whose hosts get connections without decryption.
                          requestRules, tls and default headers do not apply to those connections, and all other HTTPS connections take
                          a second hop within HAProxy. "*" stands for all namespaces. Defaults to none.
                        items:
                          maxLength: 63
                          type: string
                          x-kubernetes-validations:
                          - message: must be the name of a namespace, or * for all
                              namespaces
                            rule: self.matches('^([*]|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$')
                        maxItems: 4096
                        type: array
                        x-kubernetes-list-type: atomic
                      serviceUpstreamNamespaces:
                        description: |-
                          serviceUpstreamNamespaces may use the annotation service-upstream. List only namespaces whose users
                          cannot write Endpoints or EndpointSlices, because a cluster IP reaches an endpoint before the
                          controller checks its address. "*" stands for all namespaces. Defaults to none.
                        items:
                          maxLength: 63
                          type: string
                          x-kubernetes-validations:
                          - message: must be the name of a namespace, or * for all
                              namespaces
                            rule: self.matches('^([*]|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$')
                        maxItems: 4096
                        type: array
                        x-kubernetes-list-type: atomic
                      sharedAuthSecrets:
                        description: |-
                          sharedAuthSecrets are the Secrets, as namespace/name, that all namespaces may name in auth-secret. Each
                          namespace can then read the passwords that users send to its hosts. Defaults to none.
                        items:
                          maxLength: 317
                          type: string
                          x-kubernetes-validations:
                          - message: must name a Secret as namespace/name
                            rule: self.matches('^[-a-z0-9]+/[-a-z0-9.]+$')
                        maxItems: 256
                        type: array
                        x-kubernetes-list-type: atomic
                      sharedClientCAs:
                        description: |-
                          sharedClientCAs are the Secrets, as namespace/name, that all namespaces may name in auth-tls-secret.
                          Defaults to none.
                        items:
                          maxLength: 317
                          type: string
                          x-kubernetes-validations:
                          - message: must name a Secret as namespace/name
                            rule: self.matches('^[-a-z0-9]+/[-a-z0-9.]+$')
                        maxItems: 256
                        type: array
                        x-kubernetes-list-type: atomic
                      sharedHosts:
                        description: |-
                          sharedHosts are the hosts on which every namespace may have paths. Only the owner and the Gateway's
                          namespace get their ACME challenges, so also set hostOwners. Defaults to none.
                        items:
                          maxLength: 254
                          type: string
                          x-kubernetes-validations:
                          - message: must be a host such as shop.example.com or *.example.com
                            rule: self.matches('^([*][.])?[A-Za-z0-9.-]+$')
                        maxItems: 4096
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                  tls:
                    description: tls configures certificates, protocol versions and
                      HSTS.
                    properties:
                      ciphers:
                        description: |-
                          ciphers is the OpenSSL cipher list for TLS 1.2 and older. Defaults to ECDHE+AESGCM:ECDHE+CHACHA20,
                          followed by ECDHE+AES+SHA1 if versions has TLSv1.0 or TLSv1.1.
                        maxLength: 4096
                        type: string
                        x-kubernetes-validations:
                        - message: must be an OpenSSL cipher list with colons, such
                            as ECDHE+AESGCM:ECDHE+CHACHA20
                          rule: self.matches('^[A-Za-z0-9_:!+@=.-]*$')
                      defaultCertificate:
                        description: |-
                          defaultCertificate is the Secret, of type kubernetes.io/tls, that is served if no other certificate
                          matches a client's server name (SNI). Defaults to none.
                        properties:
                          name:
                            description: name is the object's name, or "" for no object.
                            maxLength: 253
                            type: string
                            x-kubernetes-validations:
                            - message: must be a lower-case name such as wildcard-tls;
                                the namespace has its own field
                              rule: self.matches('^([a-z0-9]([-a-z0-9.]*[a-z0-9])?)?$')
                          namespace:
                            description: namespace is the object's namespace. Defaults
                              to the namespace of the HAProxyTemplateConfig.
                            maxLength: 63
                            type: string
                            x-kubernetes-validations:
                            - message: must be the name of one namespace, such as
                                shop
                              rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                        required:
                        - name
                        type: object
                      fallbackCertificate:
                        description: |-
                          fallbackCertificate is the generated Secret that is served if there is no usable default
                          certificate. No client trusts it. With an empty name, the TLS handshake fails instead.
                          Defaults to {name: holdfast-fallback-certificate}.
                        properties:
                          name:
                            description: name is the object's name, or "" for no object.
                            maxLength: 253
                            type: string
                            x-kubernetes-validations:
                            - message: must be a lower-case name such as wildcard-tls;
                                the namespace has its own field
                              rule: self.matches('^([a-z0-9]([-a-z0-9.]*[a-z0-9])?)?$')
                          namespace:
                            description: namespace is the object's namespace. Defaults
                              to the namespace of the HAProxyTemplateConfig.
                            maxLength: 63
                            type: string
                            x-kubernetes-validations:
                            - message: must be the name of one namespace, such as
                                shop
                              rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                        required:
                        - name
                        type: object
                      hsts:
                        description: |-
                          hsts is the Strict-Transport-Security header for HTTPS responses that have none, such as
                          "max-age=31536000; includeSubDomains". Defaults to none.
                        maxLength: 128
                        type: string
                        x-kubernetes-validations:
                        - message: must give the age in seconds, and optionally includeSubDomains
                            and preload, such as max-age=31536000 or max-age=31536000;
                            includeSubDomains; preload
                          rule: self.matches('^(?i)(max-age=[0-9]+(; ?(includeSubDomains|preload))*)?$')
                      includeUnlistedHosts:
                        description: |-
                          includeUnlistedHosts applies an Ingress's spec.tls to all of its hosts, as ingress-nginx does. An
                          unlisted host is then redirected to HTTPS. It gets a certificate from the first 16 entries if one
                          covers it, and otherwise the default certificate. Defaults to false.
                        type: boolean
                      versions:
                        description: |-
                          versions are TLS versions. Clients may use any version from the lowest to the highest of them.
                          Defaults to [TLSv1.2, TLSv1.3].
                        items:
                          description: TLSVersion is a version of the TLS protocol.
                          enum:
                          - TLSv1.0
                          - TLSv1.1
                          - TLSv1.2
                          - TLSv1.3
                          type: string
                        maxItems: 4
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                  traffic:
                    description: traffic configures retries, compression and error
                      responses.
                    properties:
                      compressedTypes:
                        description: |-
                          compressedTypes selects the responses to compress with gzip, by the start of their Content-Type, such as
                          text/ or application/json. Defaults to none.
                        items:
                          maxLength: 128
                          type: string
                          x-kubernetes-validations:
                          - message: must be a media type or its start, such as application/json
                              or text/
                            rule: self.matches('^[a-z]+/[a-z0-9.+-]*$')
                        maxItems: 128
                        type: array
                        x-kubernetes-list-type: atomic
                      defaultBackend:
                        description: defaultBackend receives the requests for hosts
                          that have no owner. Defaults to none, so they get 404.
                        properties:
                          namespace:
                            description: namespace is the Service's namespace. Defaults
                              to the namespace of the HAProxyTemplateConfig.
                            maxLength: 63
                            type: string
                            x-kubernetes-validations:
                            - message: must be the name of one namespace, such as
                                shop
                              rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                          port:
                            anyOf:
                            - type: integer
                            - type: string
                            description: port is the number or the name of the Service's
                              port.
                            x-kubernetes-int-or-string: true
                            x-kubernetes-validations:
                            - message: must be a port number from 1 to 65535, or the
                                name of a port
                              rule: 'type(self) == int ? self >= 1 && self <= 65535
                                : size(self) >= 1 && size(self) <= 63'
                          service:
                            description: service is the Service's name.
                            maxLength: 253
                            type: string
                            x-kubernetes-validations:
                            - message: must be a name of lower-case letters, digits,
                                dashes and dots
                              rule: self.matches('^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        required:
                        - port
                        - service
                        type: object
                      errorPages:
                        additionalProperties:
                          description: ErrorPage is an HTML document.
                          maxLength: 16384
                          minLength: 1
                          type: string
                        description: |-
                          errorPages are HTML pages of up to 16 KiB, keyed by a status code from "400" to "599". They replace the
                          proxy's own error responses, and those that the annotation custom-http-errors selects. Defaults to none.
                        maxProperties: 32
                        type: object
                      outlierDetection:
                        description: |-
                          outlierDetection avoids a pod that keeps failing while the other pods of its Service succeed.
                          Defaults to true.
                        type: boolean
                      rateLimitStatus:
                        description: rateLimitStatus is the status code for requests
                          above a rate limit. Defaults to 503.
                        format: int32
                        maximum: 599
                        minimum: 400
                        type: integer
                      retryUnanswered:
                        description: |-
                          retryUnanswered repeats a GET or HEAD request if its pod closes the connection without a response.
                          Every request then gets 3 attempts to reach a pod instead of 11. Defaults to false.
                        type: boolean
                    type: object
                  watch:
                    description: watch restricts the objects that the controller reads.
                    properties:
                      namespaces:
                        description: |-
                          namespaces are the namespaces whose Ingresses are served. If another setting names a Service or
                          a Secret elsewhere, the controller watches the Services or TLS Secrets of that namespace too.
                          Defaults to all namespaces.
                        items:
                          description: NamespaceName is the name of a namespace.
                          maxLength: 63
                          type: string
                          x-kubernetes-validations:
                          - message: must be the name of one namespace, such as shop
                            rule: self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                        maxItems: 256
                        minItems: 1
                        type: array
                        x-kubernetes-list-type: atomic
                    type: object
                type: object
              maps:
                additionalProperties:
                  description: Template holds a Go template.
                  properties:
                    template:
                      description: template is the template text, in Go text/template
                        syntax.
                      minLength: 1
                      type: string
                  required:
                  - template
                  type: object
                description: maps are the templates of HAProxy map files, keyed by
                  file name.
                type: object
              podSelector:
                default: {}
                description: |-
                  podSelector selects the HAProxy pods that receive the configuration. They must be in the
                  same namespace as this object. Defaults to the label app.kubernetes.io/name: holdfast-proxy.
                  After the template is created, it can only be changed to that default.
                properties:
                  matchLabels:
                    additionalProperties:
                      type: string
                    default:
                      app.kubernetes.io/name: holdfast-proxy
                    description: matchLabels are the labels that a pod must have to
                      be selected. All of them must match.
                    minProperties: 1
                    type: object
                    x-kubernetes-validations:
                    - message: 'cannot be changed, because new proxies would get no
                        configuration; keep it, or remove podSelector to select app.kubernetes.io/name:
                        holdfast-proxy'
                      rule: 'self == oldSelf || self == {''app.kubernetes.io/name'':
                        ''holdfast-proxy''}'
                type: object
              recovery:
                description: recovery configures what the controller does when the
                  newest inputs are invalid.
                properties:
                  strict:
                    description: |-
                      strict disables the use of an earlier template and of stored HTTP content.
                      While the newest inputs cannot be rendered, the proxies then receive no changes, not even
                      endpoint changes, and new proxies start from the checkpoint. Invalid objects are
                      held in both modes. Defaults to false.
                    type: boolean
                type: object
              rollout:
                description: |-
                  rollout configures how a change to this template is tested on one pod, the canary, before
                  the other pods receive it.
                properties:
                  ignoreTraffic:
                    description: |-
                      ignoreTraffic skips the canary's observation of real traffic. Without it, a changed template is
                      rejected if HAProxy refuses more than half of the traffic that it forwarded before. Set it for an
                      intended restriction, and remove it afterwards. The probes still run.
                    type: boolean
                  maxRemovedPercent:
                    description: |-
                      maxRemovedPercent is how far a changed template may lower the number of routes, of backends with
                      servers, or of TLS names, compared with the last known good template for the same objects. A
                      template that removes more is refused. One removal is always allowed, unless it is the last. Only
                      counts are compared, so renaming backends or map keys removes nothing. The default is 30. The limit
                      does not apply in strict mode.
                    format: int32
                    maximum: 100
                    minimum: 0
                    type: integer
                  probes:
                    description: |-
                      probes are requests that the canary pod sends to itself just before and just after it loads the
                      configuration from a changed template. If a probe passes before and fails afterwards, the pod
                      restores its previous configuration and the change is rejected. A probe that already failed before
                      the change is ignored.
                    items:
                      description: RolloutProbe is a request to a port of the canary
                        pod. It cannot be sent to any other address.
                      properties:
                        expectedStatus:
                          description: |-
                            expectedStatus is the status code that the response must have. By default, any code from
                            200 to 399 passes.
                          format: int32
                          maximum: 599
                          minimum: 200
                          type: integer
                        host:
                          description: |-
                            host is sent as the Host header and as the TLS server name (SNI). It must be a lower-case
                            DNS name without a port, and it is never resolved. By default, the Host header is the pod's
                            address and no server name is sent.
                          maxLength: 253
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                          type: string
                        name:
                          description: name identifies the probe in conditions, events
                            and logs. It must be a DNS label.
                          maxLength: 63
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                          type: string
                        path:
                          description: |-
                            path is the URL-encoded path of the request, optionally followed by a query. It must start
                            with a slash. Defaults to "/".
                          maxLength: 256
                          pattern: ^/([-A-Za-z0-9._~!$&()*+,;=:@/?]|%[0-9A-Fa-f][0-9A-Fa-f])*$
                          type: string
                        port:
                          description: port is the port on which HAProxy listens in
                            the pod, not the port of a Service.
                          format: int32
                          maximum: 65535
                          minimum: 1
                          type: integer
                        protocol:
                          description: |-
                            protocol is the kind of request. A TCP probe passes if the port accepts a connection. HTTP
                            and HTTPS probes send a GET request and check the status code. They do not follow redirects,
                            and HTTPS probes do not verify the certificate.
                          enum:
                          - TCP
                          - HTTP
                          - HTTPS
                          type: string
                      required:
                      - name
                      - port
                      - protocol
                      type: object
                      x-kubernetes-validations:
                      - message: host, path and expectedStatus must not be set for
                          a TCP probe
                        rule: self.protocol != 'TCP' || !(has(self.host) || has(self.path)
                          || has(self.expectedStatus))
                    maxItems: 16
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                type: object
              sslCertificates:
                additionalProperties:
                  description: Template holds a Go template.
                  properties:
                    template:
                      description: template is the template text, in Go text/template
                        syntax.
                      minLength: 1
                      type: string
                  required:
                  - template
                  type: object
                description: |-
                  sslCertificates are the templates of PEM files that contain a certificate and its private
                  key, keyed by file name.
                type: object
              templateSnippets:
                additionalProperties:
                  description: Template holds a Go template.
                  properties:
                    template:
                      description: template is the template text, in Go text/template
                        syntax.
                      minLength: 1
                      type: string
                  required:
                  - template
                  type: object
                description: templateSnippets are reusable templates that other templates
                  can include by name.
                type: object
              templatingSettings:
                description: templatingSettings provides additional values to a custom
                  template.
                properties:
                  extraContext:
                    description: |-
                      extraContext is an arbitrary object whose fields become top-level template values. For
                      example, a field maxConnections is available as .maxConnections. The name "template" is
                      reserved.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
              watchedResources:
                additionalProperties:
                  description: |-
                    WatchedResource selects Kubernetes objects that templates can read. The controller needs RBAC
                    permission to list and watch them.
                  properties:
                    apiVersion:
                      description: apiVersion is the API group and version of the
                        resource, such as networking.k8s.io/v1.
                      minLength: 1
                      type: string
                    fieldSelector:
                      description: |-
                        fieldSelector restricts the watch to objects with matching fields, such as
                        type=kubernetes.io/tls. The resource must support the fields.
                      type: string
                    indexBy:
                      description: |-
                        indexBy is a list of JSONPath expressions. The lookup template function finds objects by the
                        values of these expressions, in this order.
                      items:
                        type: string
                      type: array
                      x-kubernetes-list-type: atomic
                    labelSelector:
                      description: labelSelector restricts the watch to objects with
                        matching labels, such as expose=yes.
                      type: string
                    namespaces:
                      description: |-
                        namespaces are the namespaces to watch. Defaults to the namespace of the
                        HAProxyTemplateConfig. Use ["*"] to watch all namespaces.
                      items:
                        type: string
                      type: array
                      x-kubernetes-list-type: atomic
                    resources:
                      description: resources is the plural resource name, such as
                        ingresses.
                      minLength: 1
                      type: string
                  required:
                  - apiVersion
                  - resources
                  type: object
                description: |-
                  watchedResources are the Kubernetes resources that templates can read, keyed by the name
                  that templates use for them.
                type: object
            type: object
            x-kubernetes-validations:
            - message: 'set exactly one of ingress and haproxyConfig; ingress: {}
                serves Ingresses with the default settings'
              optionalOldSelf: true
              rule: has(self.ingress) != has(self.haproxyConfig) || oldSelf.hasValue()
                && oldSelf.value() == self
            - message: templatingSettings.extraContext is only for custom templates;
                move the settings to ingress
              optionalOldSelf: true
              rule: '!has(self.ingress) || !has(self.templatingSettings) || !has(self.templatingSettings.extraContext)
                || oldSelf.hasValue() && oldSelf.value() == self'
          status:
            default:
              observedGeneration: -1
            description: status says whether the fleet runs the template.
            properties:
              conditions:
                description: |-
                  conditions are the latest observations of the template's state. Ready, Reconciling and Stalled
                  summarize the others, and follow the conventions of kstatus.
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: |-
                        lastTransitionTime is the last time the condition transitioned from one status to another.
                        This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: |-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: |-
                        observedGeneration represents the .metadata.generation that the condition was set based upon.
                        For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date
                        with respect to the current state of the instance.
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: |-
                        reason contains a programmatic identifier indicating the reason for the condition's last transition.
                        Producers of specific condition types may define expected values and meanings for this field,
                        and whether the values are considered a guaranteed API.
                        The value should be a CamelCase string.
                        This field may not be empty.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              library:
                description: |-
                  library identifies the leader's built-in template, which the Ready condition is about. It is not set
                  for a custom template.
                properties:
                  digest:
                    description: |-
                      digest identifies what the built-in template makes of the spec of observedGeneration. An upgrade
                      that changes it is tested like an edit of the template. It is empty if the built-in template refuses
                      the spec.
                    type: string
                  release:
                    description: release is the version of the controller.
                    type: string
                type: object
              observedGeneration:
                description: |-
                  observedGeneration is the metadata.generation that the Ready condition is about. It is -1 until
                  a controller has seen the template, so that tools such as Helm and Flux wait for that.
                format: int64
                type: integer
              override:
                description: |-
                  override is set while the removal check or the canary refuses a change that an operator may force.
                  To force it, set the annotation haproxy-haptic.org/override to this value. The Validated condition
                  says what would be lost.
                maxLength: 128
                pattern: ^[0-9a-f,-]*$
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
