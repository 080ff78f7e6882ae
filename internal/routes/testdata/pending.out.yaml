Outcomes:
- From: Ingress a/admin spec.rules[0].http.paths[0]
  State: Served
- From: Ingress a/open spec.rules[0].http.paths[0]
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
      Value: /admin/
- Host: y.example
  Owner: a
  Routes:
  - Action:
      Kind: Close
    From: Ingress a/admin spec.rules[1].http.paths[0]
    Path:
      Kind: Segments
      Value: /admin/
  - Action:
      Kind: Close
    From: Ingress a/new spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /new/
  - Access:
      Guard: {}
      Siblings:
        Checks: none
        Lists:
        - d48519640db52987
        SpelledBytes: 1
    Action:
      Backend: a_web_80
      Kind: Forward
    From: Ingress a/open spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /
- Host: z.example
  Owner: a
  Routes:
  - Action:
      Kind: Close
    From: Ingress a/new spec.rules[1].http.paths[0]
    Path:
      Kind: Segments
      Value: /
string-prefix.map: |
  x.example/admin/ a_web_80.features|a|admin|web|a/admin/1bf06f7e|,allowlist,client,||0
  y.example/admin/ closed_route|a|admin||//1bf06f7e
  y.example/ a_web_80|a|open|web||||0|1;none;d48519640db52987
  y.example/new/ closed_route|a|new||//1bf06f7e
  z.example/ closed_route|a|new||//1bf06f7e
