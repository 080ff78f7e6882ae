name: the store is restored while a leader is running
about: Watches deliver no events after a restore, and the leader's cached state no longer matches the store.
pods: 2
steps:
- until: rest
- fault: back up
- fault: change inputs
  subject: "2"
- until: new intent
- until: rest
- fault: restore
- until: new leader
- until: rest
- fault: change inputs
  subject: "3"
- until: new intent
- until: rest
