# The tests edit this ConfigMap to change the template's output.
apiVersion: v1
kind: ConfigMap
metadata:
  name: inputs
data:
  release: v1
