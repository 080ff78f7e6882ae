name: leadership changes while the leader records an intent
about: A successor claims the retained-state Lease between the old leader's reads of the two Leases. The old leader must not record anything under the successor's claim.
pods: 2
steps:
- until: rest
- fault: change inputs
  subject: "1"
- when: election get leases web-retained-state
- fault: overtake
  subject: follower
- for: 30s
- until: rest
