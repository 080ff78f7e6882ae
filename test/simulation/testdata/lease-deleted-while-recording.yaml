name: the leader-election Lease is deleted while an intent write is in flight
about: The write succeeds, but the term has ended and must not deploy the output.
pods: 1
strict: true
steps:
- until: rest
- fault: change inputs
  subject: "1"
- when: election update leases web-retained-state
- fault: delete lease
  subject: web-leader
- until: rest
