Outcomes:
- From: Ingress a/a spec.rules[0].http.paths[0]
  Problems:
  - Fix: create the Service, or correct the backend
    Message: Service a/absent does not exist
    Reason: ServiceNotFound
  State: Closed
- From: Ingress a/a spec.rules[0].http.paths[1]
  Problems:
  - Fix: its TCP ports are [80]
    Message: Service a/web has no TCP port 8080
    Reason: ServiceNotFound
  State: Closed
- From: Ingress a/a spec.rules[0].http.paths[2]
  Problems:
  - Fix: use a Service
    Message: resource backends are not supported
    Reason: BackendUnsupported
  State: Closed
- From: Ingress a/a spec.tls[0]
  Problems:
  - Fix: create the Secret, correct its name, or set the fleet's spec.ingress.tls.defaultCertificate
    Message: Secret a/gone of type kubernetes.io/tls does not exist
    Reason: SecretNotFound
  State: Differs
- From: Ingress a/a spec.tls[0].hosts[x.example]
  State: Differs
- From: Ingress a/a metadata.annotations
  Problems:
  - Message: 'these annotations of Ingress a/a have no effect: nginx.ingress.kubernetes.io/proxy-buffering'
    Reason: AnnotationIgnored
  State: Served
- From: Ingress b/b spec.rules[0].http.paths[0]
  State: Taken
- From: Ingress b/b spec.rules[1].http.paths[0]
  State: Closed
- From: Ingress b/b spec.rules[2].http.paths[0]
  State: Served
- From: Ingress b/b spec.rules[2].http.paths[1]
  Problems:
  - Fix: set the annotation nginx.ingress.kubernetes.io/use-regex to true, or use
      a prefix
    Message: 'host y.example, path "/.*": the path looks like a regular expression'
    Reason: PathUnsupported
  State: Closed
- From: Ingress b/b spec.rules[0]
  Problems:
  - Fix: ask the operator to assign the host with spec.ingress.tenants.hostOwners,
      or to add it to spec.ingress.tenants.sharedHosts. If the other namespace releases
      the host, you must also recreate this object
    Message: host x.example belongs to namespace a, so this Ingress is ignored for
      that host
    Reason: HostTaken
  State: Taken
- From: Ingress b/b spec.rules[1]
  Problems:
  - Fix: expected a name such as shop.example.org or *.example.org
    Message: 'spec.rules[1].host: "y..example" is not a valid DNS name'
    Reason: HostInvalid
  State: Closed
- From: Ingress b/c spec.rules[0].http.paths[0]
  Problems:
  - Fix: ask the operator to add this namespace to spec.ingress.tenants.externalNames.namespaces
    Message: Service b/external is of type ExternalName
    Reason: BackendUnsupported
  State: Closed
- From: Ingress b/c spec.rules[0].http.paths[1]
  Problems:
  - Fix: remove the path from one of the Ingresses, or correct the other Ingress
    Message: 'host y.example, path "/": already used by Ingress b/b'
    Reason: PathTaken
  State: Taken
- From: Ingress b/c spec.rules[1].http.paths[0]
  State: Closed
- From: Ingress b/c spec.rules[1]
  Problems:
  - Fix: set a host, or add the namespace to spec.ingress.tenants.hostlessNamespaces
    Message: rules without a host are not allowed in namespace b
    Reason: HostMissing
  State: Closed
- From: Ingress b/d spec.rules[0]
  Problems:
  - Fix: correct the path
    Message: 'host z.example: the rule has no paths and the Ingress has no defaultBackend'
    Reason: PathUnsupported
  State: Closed
- From: Ingress b/d spec.tls[0].hosts[z.example]
  Problems:
  - Fix: set secretName, or ask the operator to set spec.ingress.tls.defaultCertificate
    Message: 'host z.example: spec.tls[0] has no secretName, and no default certificate
      is configured'
    Reason: SecretNotFound
  State: Differs
- From: Ingress b/d metadata.annotations
  Problems:
  - Fix: move what snippets do not support to annotations or to the application
    Message: 'requests get 403 because annotation nginx.ingress.kubernetes.io/configuration-snippet
      is invalid: directive 1 (internal) is not supported'
    Reason: AnnotationInvalid
  State: Closed
Sites:
- Host: '*'
- Host: x.example
  Owner: a
  Routes:
  - Action:
      Backend: a_web_8080
      Kind: Forward
    From: Ingress a/a spec.rules[0].http.paths[1]
    Path:
      Kind: Segments
      Value: /a/
  - Action:
      Backend: a_absent_80
      Kind: Forward
    From: Ingress a/a spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /
- Host: y.example
  Owner: b
  Routes:
  - Action:
      Backend: b_external_80
      Kind: Forward
    From: Ingress b/c spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /external/
  - Action:
      Backend: b_web_80
      Kind: Forward
    From: Ingress b/b spec.rules[2].http.paths[0]
    Path:
      Kind: Segments
      Value: /
- Host: z.example
  Owner: b
string-prefix.map: |
  x.example/a/ a_web_8080|a|a|web
  x.example/ a_absent_80|a|a|absent
  y.example/ b_web_80|b|b|web
  y.example/external/ b_external_80|b|c|external
