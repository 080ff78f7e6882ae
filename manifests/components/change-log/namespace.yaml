# Holds the change log and its signing key. Anyone who can read both Secrets and PodTemplates here can
# forge records.
apiVersion: v1
kind: Namespace
metadata:
  name: holdfast-log
