name: the store is restored and resourceVersions catch up while a follower is paused
about: The follower never sees a resourceVersion decrease, so its watches would continue without the changes that the restore made.
pods: 2
steps:
- until: rest
- fault: back up
- fault: add pod
- until: rest
- fault: pause
  subject: follower
- fault: restore
  subject: caught up
- for: 30s
- fault: resume
  subject: paused
- for: 30s
- fault: crash
  subject: leader
- until: new leader
- until: rest
