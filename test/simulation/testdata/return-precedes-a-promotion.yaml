name: the inputs return to an earlier output just before a promotion reads the intent
about: No pod has acknowledged the return yet, so only the intent protects that output's pointer.
pods: 1
strict: true
steps:
- until: rest
- fault: change inputs
  subject: "1"
- until: new intent
- until: rest
- fault: change inputs
  subject: "2"
- when: publish update haproxycfgs/status web-haproxycfg-retained-
- hold: publish update haproxycfgs/status web-haproxycfg-retained-
- fault: cut off
  subject: p1
- fault: change inputs
  subject: "0"
- until: new intent
- hold: nothing
- for: 5s
- fault: reconnect
  subject: p1
- until: rest
