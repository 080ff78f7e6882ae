name: releasing the Lease races with a new leader
about: A stopping leader's release of the Lease is delayed until another replica has acquired it.
pods: 1
steps:
- until: rest
- fault: stop
  subject: leader
- when: election update leases web-leader
- fault: overtake
  subject: follower
- for: 5s
- until: rest
