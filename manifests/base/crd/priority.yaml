# Proxies and controllers are scheduled ahead of the applications that depend on them. The class
# is installed with the CRDs, because pods that reference it are rejected until it exists.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: holdfast-fleet
value: 1000000
description: Holdfast's HAProxy pods and their controllers.
