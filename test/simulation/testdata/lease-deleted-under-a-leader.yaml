name: the Lease is deleted while a leader holds it
about: The epoch counter restarts, so two terms could get the same epoch.
pods: 2
steps:
- until: rest
- fault: delete lease
  subject: web-leader
- fault: change inputs
  subject: "2"
- until: new leader
- until: rest
- fault: delete lease
  subject: web-leader
- fault: delete lease
  subject: web-retained-state
- fault: change inputs
  subject: "3"
- until: new intent
- until: rest
