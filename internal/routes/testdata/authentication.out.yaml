AuthBackends:
- a_login_80
Outcomes:
- From: Ingress a/a spec.rules[0].http.paths[0]
  State: Served
- From: Ingress a/a spec.rules[0].http.paths[1]
  State: Served
- From: Ingress a/a spec.rules[0].http.paths[2]
  State: Served
- From: Ingress a/login spec.rules[0].http.paths[0]
  State: Served
- From: Ingress a/b spec.rules[0].http.paths[0]
  State: Served
- From: Ingress a/b spec.tls[0].hosts[y.example]
  State: Served
Sites:
- Host: '*'
- Host: x.example
  Owner: a
  Routes:
  - Access:
      Guard: {}
    Action:
      Backend: a_web_80
      Kind: Forward
    From: Ingress a/a spec.rules[0].http.paths[2]
    Path:
      Kind: Exact
      Value: /.well-known/acme-challenge/token
  - Access:
      Authentication:
        Policy:
          external:
            host: $host
            path: /oauth2/auth
            targets:
              "":
                backend: a_login_80
          namespace: a
      Guard: {}
    Action:
      Backend: a_web_80.features
      Kind: Forward
    From: Ingress a/a spec.rules[0].http.paths[1]
    Path:
      Kind: Segments
      Value: /.well-known/acme-challenge/
  - Action:
      Backend: a_login_80
      Kind: Forward
    From: Ingress a/login spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /oauth2/
  - Access:
      Authentication:
        Policy:
          external:
            host: $host
            path: /oauth2/auth
            targets:
              "":
                backend: a_login_80
          namespace: a
      Guard: {}
    Action:
      Backend: a_web_80.features
      Kind: Forward
    From: Ingress a/a spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /
- Host: y.example
  Owner: a
  Routes:
  - Access:
      Authentication:
        Policy:
          basic:
            file: secrets/a_s.htpasswd
          namespace: a
      ClientPolicy:
        From: Ingress a/b
        Mode: "on"
      Guard: {}
    Action:
      Backend: a_web_80.features
      Kind: Forward
    From: Ingress a/b spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /
string-prefix.map: |
  x.example/.well-known/acme-challenge/ a_web_80.features|a|a|web|a/a/bf9421b1|,auth,auth-url,client,||0
  x.example/ a_web_80.features|a|a|web|a/a/bf9421b1|,auth,auth-url,client,||0
  x.example/oauth2/ a_login_80|a|login|login
  y.example/ a_web_80.features|a|b|web|a/b/b27b1c0e|,auth,auth-basic,client-cert,||0
settings.map: |
  a/a/bf9421b1|auth {"namespace":"a","external":{"targets":{"":{"backend":"a_login_80"}},"host":"$host","path":"/oauth2/auth"}}
  a/b/b27b1c0e|auth {"namespace":"a","basic":{"file":"secrets/a_s.htpasswd"}}
  y.example|client-cert CA|20de5636191b6805|,on,
