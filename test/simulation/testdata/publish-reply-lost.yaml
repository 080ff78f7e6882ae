name: a publication write succeeds but its response is lost
about: The publisher must find the object that it wrote and promote the checkpoint once.
pods: 1
steps:
- when: publish create haproxycfgs
  fate: cut
- when: publish update haproxycfgs/status
  fate: cut
- until: rest
- fault: change inputs
  subject: "1"
- when: publish update haproxycfgs/status
  fate: cut
- until: rest
