# The reference is of what people write. What controllers and the API server write is
# described by kubectl explain.
processor:
  ignoreTypes:
  - "(List|Status|References?)$"
  - "HAProxy(Cfg|MapFile|GeneralFile|CRTListFile)"
render:
  kubernetesVersion: "1.34"
