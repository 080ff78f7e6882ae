name: inputs are repaired right before a recovery apply
about: Rendering recovers while the last Lease check of a recovery is in flight. The pod must be started from the new intent, not from the checkpoint.
pods: 2
steps:
- until: rest
- fault: outage
- when: "recovery get leases web-leader #2"
- hold: "recovery get leases web-leader #2"
- fault: change inputs
  subject: "1"
- until: new intent
- hold: nothing
- until: rest
