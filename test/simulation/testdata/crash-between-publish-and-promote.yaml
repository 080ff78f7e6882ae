name: a controller crashes between publish and promote
about: The previous pointer must stay usable, and the next leader must promote the checkpoint.
pods: 2
steps:
- until: rest
- fault: change inputs
  subject: "1"
- until: new intent
- when: publish create haproxycfgs
- when: publish update haproxycfgs/status web-haproxycfg-retained
  fate: deliver
- when: publish update haproxycfgs/status web-haproxycfg
  fate: drop
- fault: crash
  subject: leader
- fault: start
  subject: a
- until: rest
