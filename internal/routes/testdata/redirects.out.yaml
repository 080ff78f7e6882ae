Outcomes:
- From: Ingress a/a spec.rules[0].http.paths[0]
  State: Served
- From: Ingress a/a spec.rules[1].http.paths[0]
  State: Served
- From: Ingress a/a metadata.annotations
  Problems:
  - Fix: remove the annotation
    Message: from-to-www-redirect has no effect for www.x.example, which belongs to
      namespace b
    Reason: AnnotationNotApplied
  State: Differs
- From: Ingress b/b spec.rules[0].http.paths[0]
  State: Served
Sites:
- Host: '*'
- Host: www.x.example
  Owner: b
  Routes:
  - Action:
      Backend: b_web_80
      Kind: Forward
    From: Ingress b/b spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /
- Host: www.y.example
  Owner: a
  Routes:
  - Action:
      Backend: a_redirect
      Kind: Redirect
      ToHost: y.example
    From: Ingress a/a metadata.annotations
    Path:
      Kind: Fallback
      Value: /
- Host: x.example
  Owner: a
  Routes:
  - Action:
      Backend: a_redirect
      Kind: Redirect
      Location:
        Code: 301
        Parts:
        - Text: ""
          Variable: request_uri
        Start: https://z.example
    From: Ingress a/a spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /
- Host: y.example
  Owner: a
  Routes:
  - Action:
      Backend: a_redirect
      Kind: Redirect
      Location:
        Code: 301
        Parts:
        - Text: ""
          Variable: request_uri
        Start: https://z.example
    From: Ingress a/a spec.rules[1].http.paths[0]
    Path:
      Kind: Segments
      Value: /
string-prefix.map: |
  x.example/ a_redirect|a|a||a/a|,redirect,
  y.example/ a_redirect|a|a||a/a|,redirect,
  www.x.example/ b_web_80|b|b|web
settings.map: |
  a/a|redirect 301|https://z.example||||+
