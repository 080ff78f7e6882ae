name: pin races a canary
about: The leader crashes during a canary. Its successor must end the canary, record the pinned checkpoint and deploy it.
pods: 2
steps:
- until: rest
- {fault: change inputs, subject: "1"}
- until: rest
- {fault: change inputs, subject: "2"}
- when: "canary "
- {fault: crash, subject: leader}
- {fault: pin, subject: "1"}
- until: new intent
- for: 20s
- fault: unpin
- until: rest
