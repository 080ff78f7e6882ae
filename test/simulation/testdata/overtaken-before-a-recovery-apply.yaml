name: leadership changes just before a recovery apply
about: Another replica leads by the time the last Lease check of a recovery returns. The old leader must not apply, and the new leader must recover the pod.
pods: 2
steps:
- until: rest
- fault: outage
- when: "recovery get leases web-leader #2"
- fault: overtake
  subject: follower
- for: 60s
- until: rest
- fault: change inputs
  subject: "1"
- until: rest
