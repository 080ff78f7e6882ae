Outcomes:
- From: Ingress shop/limits spec.rules[0].http.paths[0]
  State: Served
- From: Ingress shop/limits metadata.annotations
  Problems:
  - Fix: correct the value
    Message: 'annotation nginx.ingress.kubernetes.io/proxy-body-size is invalid, so
      the fleet''s default applies: expected a size such as 8m'
    Reason: AnnotationNotApplied
    Value: 10MB
  - Fix: correct the value
    Message: 'annotation nginx.ingress.kubernetes.io/proxy-read-timeout is invalid,
      so the fleet''s default applies: expected a positive number of seconds'
    Reason: AnnotationNotApplied
    Value: 6O
  - Fix: correct the value
    Message: 'annotation nginx.ingress.kubernetes.io/proxy-request-buffering is invalid,
      so the fleet''s default applies: expected on or off'
    Reason: AnnotationNotApplied
    Value: maybe
  State: Differs
- From: Ingress shop/balancing spec.rules[0].http.paths[0]
  State: Served
- From: Ingress shop/balancing metadata.annotations
  Problems:
  - Fix: correct the value
    Message: 'annotation nginx.ingress.kubernetes.io/session-cookie-samesite is invalid,
      so the fleet''s default applies: expected Strict or Lax or None'
    Reason: AnnotationNotApplied
    Value: sure
  - Fix: correct the value
    Message: 'annotation nginx.ingress.kubernetes.io/upstream-hash-by is invalid,
      so the fleet''s default applies: expected $request_uri, $uri, $args, $host,
      $remote_addr, and at most one each of $http_NAME, $cookie_NAME and $arg_NAME'
    Reason: AnnotationNotApplied
    Value: $unknown
  State: Differs
- From: Ingress shop/protocol spec.rules[0].http.paths[0]
  State: Closed
- From: Ingress shop/protocol metadata.annotations
  Problems:
  - Fix: correct the annotation, or the object that it names
    Message: 'requests get 403 because annotation nginx.ingress.kubernetes.io/backend-protocol
      is invalid: expected HTTP or HTTPS or GRPC or GRPCS'
    Reason: AnnotationInvalid
    Value: HTTP2
  State: Closed
Sites:
- Host: '*'
- Host: balancing.test
  Owner: shop
  Routes:
  - Access:
      Guard: {}
    Action:
      Backend: shop_web_80.affinity
      Kind: Forward
    From: Ingress shop/balancing spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /
    Traffic:
      Affinity:
        Name: INGRESSCOOKIE
        Path: /
      MaxBodyBytes: 16777216
      ReadTimeout: 120000000000
- Host: limits.test
  Owner: shop
  Routes:
  - Access:
      Guard: {}
    Action:
      Backend: shop_web_80.features
      Kind: Forward
    From: Ingress shop/limits spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /
    Traffic:
      MaxBodyBytes: 16777216
      ReadTimeout: 120000000000
- Host: protocol.test
  Owner: shop
  Routes:
  - Action:
      Kind: Close
    From: Ingress shop/protocol spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /
string-prefix.map: |
  limits.test/ shop_web_80.features|shop|limits|web|shop/limits|,body-size,timeout,client-timeout,_body-size_,_timeout_,||0
  balancing.test/ shop_web_80.affinity|shop|balancing|web|shop/balancing|,body-size,timeout,client-timeout,affinity,_body-size_,_timeout_,|shop/balancing/31869467910454f2|0
  protocol.test/ closed_route|shop|protocol|
settings.map: |
  _defaults|limits 0:0:0:0:0:0:1000000000
  _defaults|revision 0ce8d3dd0e225a60
  _defaults|body-size 16777216
  _defaults|timeout 120000
  shop/balancing|cookie-name INGRESSCOOKIE
  shop/balancing/31869467910454f2|cookie-attributes Path=/; HttpOnly
