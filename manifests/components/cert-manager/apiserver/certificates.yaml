apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: holdfast-selfsigned
  namespace: holdfast-system
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: holdfast-apiserver-ca
  namespace: holdfast-system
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
  namespace: holdfast-system
spec:
  ca:
    secretName: holdfast-apiserver-ca
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: holdfast-apiserver-serving
  namespace: holdfast-system
spec:
  secretName: holdfast-apiserver-serving
  duration: 2160h
  renewBefore: 720h
  dnsNames:
  - holdfast-apiserver.holdfast-system.svc
  - holdfast-apiserver.holdfast-system.svc.cluster.local
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  usages: [server auth]
  issuerRef:
    name: holdfast-apiserver-ca
