---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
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
          HAProxyTemplateConfig defines which resources to watch, how to render an HAProxy configuration
          from them, and which pods to deploy it to. Stored outputs and checkpoints are trusted only if
          they belong to this object's UID.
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
                description: controller configures leader election and how outputs
                  are stored.
                properties:
                  configPublishing:
                    description: configPublishing configures how outputs are stored
                      in the cluster.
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
                description: dataplane configures how outputs are deployed to the
                  HAProxy pods.
                properties:
                  configPublishInterval:
                    description: |-
                      configPublishInterval is the minimum time between two writes of the output to its
                      HAProxyCfg. It is also the longest wait between two checkpoints, and in strict mode the fixed
                      wait. Defaults to 10s.
                      It must be between 0s and 1m.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: must be between 0s and 1m, with the unit ms, s, m or
                        h, such as 10s
                      optionalOldSelf: true
                      rule: oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$')
                        && duration(self) >= duration('0s') && duration(self) <= duration('1m')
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
                description: haproxyConfig is the template of the main HAProxy configuration
                  file.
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
                    HTTPResource is a document that the controller fetches periodically. New content takes effect
                    once an output rendered from it has passed HAProxy's configuration check. Until then, and while
                    the document cannot be fetched, the last accepted content stays in use.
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
                      maxRemovedPercent is how far a changed template may lower the number of routes, of backends
                      with servers, or of TLS names, compared with the proven template for the same objects.
                      A template that removes more is refused. One removal is always allowed, unless it is the last.
                      Only counts are compared, so renaming backends or map keys removes nothing. The default is 30.
                      The limit does not apply in strict mode.
                    format: int32
                    maximum: 100
                    minimum: 0
                    type: integer
                  probes:
                    description: |-
                      probes are requests that the canary pod sends to itself just before and just after it loads
                      the output of a changed template. If a probe passes before and fails afterwards, the pod
                      restores its previous configuration and the change is rejected. A probe that already failed
                      before the change is ignored.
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
                description: templatingSettings provides additional values to the
                  templates.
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
            required:
            - haproxyConfig
            type: object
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
              observedGeneration:
                description: |-
                  observedGeneration is the metadata.generation that the Ready condition is about. It is -1 until
                  a controller has seen the template, so that tools such as Helm and Flux wait for that.
                format: int64
                type: integer
              override:
                description: |-
                  override is set while the gate or the canary refuses a change that an operator may force. To
                  force it, set the annotation haproxy-haptic.org/override to this value. The Validated condition
                  says what would be lost.
                maxLength: 128
                pattern: ^[0-9a-f,-]*$
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        required:
        - spec
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: true
    storage: true
    subresources:
      status: {}
