apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
# Records who requested which object. Higher levels would also record the response body.
- level: Metadata
  resources:
  - group: retained.haproxy-haptic.org
- level: None
