{{- if and .Values.apiserver.enabled (eq .Values.certificates "cert-manager") }}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: holdfast-selfsigned
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: holdfast-apiserver-ca
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
spec:
  isCA: true
  commonName: holdfast-apiserver-ca
  secretName: holdfast-apiserver-ca
  duration: 87600h
  privateKey:
    algorithm: ECDSA
    size: 256
    # The CA keeps its key on renewal, so the old and the new CA certificate both verify every
    # certificate that it issued.
    rotationPolicy: Never
  issuerRef:
    name: holdfast-selfsigned
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: holdfast-apiserver-ca
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
spec:
  ca:
    secretName: holdfast-apiserver-ca
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: holdfast-apiserver-serving
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
spec:
  secretName: holdfast-apiserver-serving
  duration: 2160h
  renewBefore: 720h
  dnsNames:
  - holdfast-apiserver.{{ .Release.Namespace }}.svc
  - holdfast-apiserver.{{ .Release.Namespace }}.svc.cluster.local
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  usages: [server auth]
  issuerRef:
    name: holdfast-apiserver-ca
{{- end }}
