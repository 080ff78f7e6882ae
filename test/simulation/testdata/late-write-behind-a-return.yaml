name: a delayed intent write arrives after the inputs were reverted
about: An intent write times out, and the inputs return to the output that is already recorded. The delayed write must not leave an intent that no pod runs.
pods: 2
steps:
- until: rest
- hold: "election update leases web-retained-state #2"
- fault: change inputs
  subject: "1"
- for: 2s
- fault: change inputs
  subject: "0"
- for: 20s
- hold: nothing
- until: rest
