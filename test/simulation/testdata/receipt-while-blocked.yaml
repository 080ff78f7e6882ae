name: a publication is due while rendering is blocked in strict mode
about: Nothing may be published until the template is repaired.
pods: 1
strict: true
steps:
- until: rest
- fault: change inputs
  subject: "1"
- until: new intent
- hold: agent apply
- fault: break inputs
- for: 2s
- hold: nothing
- for: 10s
- fault: change inputs
  subject: "2"
- until: rest
