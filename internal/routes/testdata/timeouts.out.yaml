Outcomes:
- From: Ingress a/a spec.rules[0].http.paths[0]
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
      ReadTimeout: 5000000000
      SendTimeout: 120000000000
string-prefix.map: |
  x.example/ a_web_80.features|a|a|web|a/a|,timeout,client-timeout,
settings.map: |
  a/a|timeout 120000
