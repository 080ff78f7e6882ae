Outcomes:
- From: Ingress a/a spec.rules[0].http.paths[0]
  State: Served
- From: Ingress a/a metadata.annotations
  Problems:
  - Fix: make sure that the application supports HTTP/1.1, or set connection-proxy-header
      to close
    Message: 'annotation nginx.ingress.kubernetes.io/proxy-http-version (set by a
      snippet''s proxy_http_version) of Ingress a/a has no effect: connections to
      pods are kept open'
    Reason: AnnotationNotApplied
  - Message: 'these directives of the snippets have no effect, because they only tune
      nginx, or ingress-nginx overrides them too: gzip, proxy_read_timeout'
    Reason: AnnotationIgnored
  State: Served
Sites:
- Host: '*'
- Host: x.example
  Owner: a
  Routes:
  - Action:
      Backend: a_web_80.features
      Kind: Forward
    From: Ingress a/a spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /
    Traffic:
      Expiry:
        CacheControl: max-age=315360000
        Date: Thu, 31 Dec 2037 23:55:55 GMT
      MaxBodyBytes: 8388608
      ReadTimeout: 90000000000
string-prefix.map: |
  x.example/ a_web_80.features|a|a|web|a/a|,body-size,timeout,client-timeout,expires,
settings.map: |
  a/a|body-size 8388608
  a/a|timeout 90000
  a/a|expires max-age=315360000||Thu, 31 Dec 2037 23:55:55 GMT
