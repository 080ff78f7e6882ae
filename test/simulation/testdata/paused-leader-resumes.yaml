name: a paused leader resumes
about: The paused leader's last write is delayed until a successor leads. When it arrives, it must not violate any invariant.
pods: 2
steps:
- until: rest
- fault: change inputs
  subject: "1"
- when: election update leases web-retained-state
- fault: pause
  subject: leader
- until: new leader
- fault: resume
  subject: paused
- for: 30s
- until: rest
