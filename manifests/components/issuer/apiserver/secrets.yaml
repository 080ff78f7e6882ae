# The issuer fills these Secrets and has no permission to create others. They have no type, so
# that Secrets created by cert-manager can be taken over.
apiVersion: v1
kind: Secret
metadata:
  name: holdfast-apiserver-ca
  namespace: holdfast-system
---
apiVersion: v1
kind: Secret
metadata:
  name: holdfast-apiserver-serving
  namespace: holdfast-system
