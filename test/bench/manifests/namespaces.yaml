# Stays empty, to measure the API server's baseline memory usage.
apiVersion: v1
kind: Namespace
metadata:
  name: bench-idle
---
# Holds checkpoints of the size that the targets assume.
apiVersion: v1
kind: Namespace
metadata:
  name: bench-large
---
# Holds the same number of smaller checkpoints.
apiVersion: v1
kind: Namespace
metadata:
  name: bench-small
---
# Holds one checkpoint with many certificates.
apiVersion: v1
kind: Namespace
metadata:
  name: bench-fleet
