# The reference covers the fields that users write. kubectl explain documents the kinds and fields
# that the controller and the API server write.
processor:
  ignoreTypes:
  - "(List|Status|References?)$"
  - "HAProxy(Cfg|MapFile|GeneralFile|CRTListFile)"
render:
  kubernetesVersion: "1.34"
