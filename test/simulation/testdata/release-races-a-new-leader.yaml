name: releasing the Lease races with a new leader
about: A stopping leader's release of the Lease is delayed until another replica has acquired it.
pods: 1
steps:
- until: rest
- hold: nothing
- fault: stop
  subject: leader
- when: election update leases web-leader
- hold: election update leases web-leader
- for: 5s
- hold: nothing
- until: ended
- until: rest
