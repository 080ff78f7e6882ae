name: a file is deleted before its checkpoint is verified
about: The checkpoint must not be promoted until the file is stored again.
pods: 1
steps:
- when: publish update haproxycfgs/status web-haproxycfg-retained-
- fault: lose file
- until: rest
