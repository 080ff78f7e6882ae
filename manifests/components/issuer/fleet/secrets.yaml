# The issuer fills these Secrets and has no permission to create others. They have no type, so
# that Secrets created by cert-manager can be taken over.
#
# Each fleet has its own CA, because any client with a controller certificate from this CA can
# load any configuration into the proxies.
apiVersion: v1
kind: Secret
metadata:
  name: holdfast-fleet-ca
---
apiVersion: v1
kind: Secret
metadata:
  name: holdfast-controller-identity
---
apiVersion: v1
kind: Secret
metadata:
  name: holdfast-agent-identity
---
apiVersion: v1
kind: Secret
metadata:
  name: holdfast-fallback-certificate
