{{- if eq .Values.certificates "cert-manager" }}
{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: holdfast-fleet-selfsigned
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
spec:
  selfSigned: {}
---
# Each fleet has its own CA, because any client with a controller certificate from this CA can
# load any configuration into the proxies.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: holdfast-fleet-ca
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
spec:
  isCA: true
  commonName: holdfast-fleet-ca
  secretName: holdfast-fleet-ca
  duration: 87600h
  privateKey:
    algorithm: ECDSA
    size: 256
    # The CA keeps its key on renewal, so the old and the new CA certificate both verify every
    # certificate that it issued.
    rotationPolicy: Never
  issuerRef:
    name: holdfast-fleet-selfsigned
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: holdfast-fleet-ca
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
spec:
  ca:
    secretName: holdfast-fleet-ca
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: holdfast-controller-identity
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
spec:
  secretName: holdfast-controller-identity
  duration: 2160h
  renewBefore: 720h
  dnsNames: [controller.holdfast.internal]
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  usages: [client auth]
  issuerRef:
    name: holdfast-fleet-ca
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: holdfast-agent-identity
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
spec:
  secretName: holdfast-agent-identity
  duration: 2160h
  renewBefore: 720h
  dnsNames: [agent.holdfast.internal]
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  usages: [server auth]
  issuerRef:
    name: holdfast-fleet-ca
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: holdfast-fallback-certificate
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
spec:
  secretName: holdfast-fallback-certificate
  duration: 2160h
  renewBefore: 720h
  commonName: fallback.holdfast.invalid
  dnsNames: [fallback.holdfast.invalid]
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  usages: [server auth]
  issuerRef:
    name: holdfast-fleet-ca
{{- end }}
{{- end }}
