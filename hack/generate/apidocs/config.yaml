# The configuration of crd-ref-docs, which generates docs/reference/api.md from reference.tpl.
processor:
  ignoreTypes:
  - "List$"
  ignoreFields:
  - "TypeMeta$"
render:
  kubernetesVersion: "1.34"
