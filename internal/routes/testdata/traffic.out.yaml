Outcomes:
- From: Ingress a/a spec.rules[0].http.paths[0]
  State: Served
Sites:
- Host: '*'
- Host: x.example
  Owner: a
  Routes:
  - Action:
      Backend: a_web_80.affinity
      Kind: Forward
    From: Ingress a/a spec.rules[0].http.paths[0]
    Path:
      Kind: Segments
      Value: /shop/
    Traffic:
      Affinity:
        Name: INGRESSCOOKIE
        Path: /shop
      CORS:
        AnyOrigin: false
        Credentials: true
        Headers: DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization
        MaxAge: "1728000"
        Methods: GET, PUT, POST, DELETE, PATCH, OPTIONS
        Origins:
        - https://y.example
      Headers:
        AddResponse:
        - Name: a
          Variable: host
      Host: web:80
      MaxBodyBytes: 1048576
string-prefix.map: |
  x.example/shop/ a_web_80.affinity|a|a|web|a/a|,body-size,vhost,headers,header-variables,cors,affinity,|a/a/0eed88edd360e349
settings.map: |
  a/a|body-size 1048576
  a/a/0eed88edd360e349|vhost web:80
  a/a|headers AA==|AA==|AA==|AAA=||AAA=|<%01a:host>|AAA=|
  a/a|origin:https://y.example allowed
  a/a|cors listed|true|GET, PUT, POST, DELETE, PATCH, OPTIONS|DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization||1728000
  a/a|cookie-name INGRESSCOOKIE
  a/a/0eed88edd360e349|cookie-attributes Path=/shop; HttpOnly
