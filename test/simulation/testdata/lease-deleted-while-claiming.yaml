name: the retained-state Lease is deleted after a claim whose response was lost
about: The term claims again, on a new Lease without an output. That is not a rollback, and the term renders as usual.
pods: 1
steps:
- until: rest
- fault: crash
  subject: leader
- when: election update leases web-retained-state
  fate: cut
- fault: delete lease
  subject: web-retained-state
- until: rest
- fault: change inputs
  subject: "1"
- until: rest
