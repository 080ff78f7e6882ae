Outcomes:
- From: Ingress shop/data spec.rules[0].http.paths[0]
  State: Served
- From: Ingress shop/site spec.rules[0].http.paths[0]
  State: Served
Sites:
- Host: '*'
- Host: x.example
  Owner: shop
  Routes:
  - Access:
      Guard: {}
    Action:
      Kind: Close
      Status: 403
    From: Ingress shop/data spec.rules[0].http.paths[0]
    Path:
      Expression: (?=/data(?:/|\z))(?-i)(?#if:limit_except\x20GET\x20HEAD)
      Kind: Expression
      Snippet:
        AnyPath: true
        Refuses: true
        Tests:
        - Negated: true
          Pattern: (?-i)(?:GET|HEAD)$
          Variable: request_method
      Value: /data/
  - Access:
      Guard: {}
    Action:
      Backend: shop_redirect
      Kind: Redirect
      Location:
        Code: 301
        Parts:
        - Text: ""
          Variable: request_uri
        Start: https://x.example
    From: Ingress shop/data spec.rules[0].http.paths[0]
    Path:
      Expression: (?=/data(?:/|\z))(?-i)(?#if:if\x20\x24host\x20\x21\x3d\x20x\.example)
      Kind: Expression
      Snippet:
        AnyPath: true
        Tests:
        - Negated: true
          Pattern: (?-i)x\.example$
          Variable: host
      Value: /data/
  - Access:
      Guard: {}
    Action:
      Backend: shop_web_80
      Kind: Forward
    From: Ingress shop/data spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /data/
  - Access:
      Guard: {}
      Siblings:
        Checks: none
        Lists:
        - 2b3d49ec08ff3b74
        SpelledBytes: 1
    Action:
      Backend: shop_web_80
      Kind: Forward
    From: Ingress shop/site spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /
string-prefix.map: |
  x.example/data/ shop_web_80|shop|data|web||||0
  x.example/ shop_web_80|shop|site|web||||0|1;none;2b3d49ec08ff3b74
settings.map: |
  shop/data/25165de8994fc5ea|location 301|https://x.example||||+
  x.example|regex 6
