apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
# Who asked for which object. Levels above this one would write what was answered.
- level: Metadata
  resources:
  - group: retained.haproxy-haptic.org
- level: None
