name: the inputs return to an output whose pointer a promotion is about to drop
about: A change does not wait for a promotion, so the pointer is dropped after the intent names it. The leader must store that checkpoint again.
pods: 1
strict: true
steps:
- until: rest
- fault: change inputs
  subject: "1"
- until: new intent
- until: rest
- fault: change inputs
  subject: "2"
- when: publish update haproxycfgs/status web-haproxycfg-retained-
- when: "publish update haproxycfgs/status web-haproxycfg #"
- hold: "publish update haproxycfgs/status web-haproxycfg #"
- fault: change inputs
  subject: "0"
- until: new intent
- hold: nothing
- until: rest
