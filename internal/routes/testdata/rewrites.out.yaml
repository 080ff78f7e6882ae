Outcomes:
- From: Ingress a/open spec.rules[0].http.paths[0]
  State: Served
- From: Ingress a/admin spec.rules[0].http.paths[0]
  State: Served
Sites:
- Host: '*'
- Host: x.example
  Owner: a
  Routes:
  - Access:
      Guard: {}
      Sources:
        Allow:
        - 10.0.0.0/8
    Action:
      Backend: a_web_80.features
      Kind: Forward
    From: Ingress a/admin spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /app/admin/
  - Access:
      Guard: {}
      Siblings:
        Checks: none
        Lists:
        - 2788f4d4e2d2c796
        Rewritten: true
        SpelledBytes: 1
    Action:
      Backend: a_web_80.features
      Kind: Forward
    From: Ingress a/open spec.rules[0].http.paths[0]
    Path:
      Expression: /app(/|$)(.*)
      Kind: Expression
      Value: /app/
    Traffic:
      Rewrite:
        FixedBytes: 1
        Path: /$2
string-prefix.map: |
  x.example/app/admin/ a_web_80.features|a|admin|web|a/admin/1bf06f7e|,allowlist,client,||0
settings.map: |
  x.example|regex 6
