apiVersion: v1
kind: Namespace
metadata:
  name: FLEET_NAMESPACE # set by components/fleet-namespace
