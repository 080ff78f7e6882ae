Outcomes:
- From: Ingress a/a spec.rules[0].http.paths[0]
  State: Served
- From: Ingress a/closed spec.rules[0].http.paths[0]
  State: Closed
- From: Ingress a/closed metadata.annotations
  Problems:
  - Fix: correct the annotation, or the object that it names
    Message: 'requests get 403 because annotation nginx.ingress.kubernetes.io/allowlist-source-range
      is invalid: entry 1 is not an IP address or a CIDR such as 192.0.2.0/24'
    Reason: AnnotationInvalid
  State: Closed
Sites:
- Host: '*'
- Host: x.example
  Owner: a
  Routes:
  - Access:
      Guard: {}
    Action:
      Kind: Close
      Status: 404
    From: Ingress a/a spec.rules[0].http.paths[0]
    Path:
      Expression: (?=(?:/|\z))(?-i)/metrics
      Kind: Expression
      Snippet:
        Declared: /metrics
        Literal: true
        PrefixBytes: 8
        Refuses: true
      Value: /
    Traffic:
      Responses:
        CookieDomains:
        - From: web
          To: x.example
        CookieFlags:
        - Name: id
          Remove:
          - HttpOnly
          Set:
          - SameSite=Lax
        CookiePaths:
        - From: /
          To: /; Secure
        Redirects:
        - From: http://web/
          To: /
      Unlogged: true
  - Access:
      Guard: {}
    Action:
      Backend: a_web_80.features
      Kind: Forward
    From: Ingress a/a spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /
    Traffic:
      Responses:
        CookieDomains:
        - From: web
          To: x.example
        CookieFlags:
        - Name: id
          Remove:
          - HttpOnly
          Set:
          - SameSite=Lax
        CookiePaths:
        - From: /
          To: /; Secure
        Redirects:
        - From: http://web/
          To: /
- Host: y.example
  Owner: a
  Routes:
  - Action:
      Kind: Close
    From: Ingress a/closed spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /
    Traffic:
      Unlogged: true
string-prefix.map: |
  x.example/ a_web_80.features|a|a|web|a/a|,responses,||0
  y.example/ closed_route|a|closed|||,no-log,
settings.map: |
  a/a|responses <rhttp://web/>/|<dweb>x.example<p/>/; Secure<fid>;SameSite=Lax;-HttpOnly|
  x.example|regex 6
