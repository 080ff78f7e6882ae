name: the garbage collector pauses at "delete haproxymapfiles" while an earlier output returns
about: Returning to an earlier output reuses files that have just become garbage, while the previous leader is still in the middle of collecting them.
pods: 1
steps:
- until: rest
- fault: change inputs
  subject: "1"
- until: new intent
- until: rest
- fault: change inputs
  subject: "2"
- until: new intent
- until: rest
- fault: change inputs
  subject: "3"
- when: publish delete haproxymapfiles
- fault: pause
  subject: leader
- fault: change inputs
  subject: "0"
- until: new leader
- fault: resume
  subject: paused
- for: 30s
- until: rest
