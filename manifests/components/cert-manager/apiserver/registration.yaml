apiVersion: batch/v1
kind: Job
metadata:
  name: holdfast-registration
  namespace: holdfast-system
  annotations:
    # Without this, Argo CD recreates the Job every time its TTL deletes it.
    argocd.argoproj.io/hook: Sync
spec:
  # A Job is immutable, so it must be gone before the manifests are applied with a new image.
  ttlSecondsAfterFinished: 30
  template:
    spec:
      nodeSelector:
        kubernetes.io/os: linux
      serviceAccountName: holdfast-issuer
      restartPolicy: OnFailure
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: register
        image: holdfast-issuer
        command: [holdfast-issuer, register]
        args:
        - --bundle=/etc/holdfast/serving/ca.crt
        - --inject-ca-from=holdfast-system/holdfast-apiserver-ca
        env:
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        resources:
          requests:
            cpu: 10m
            memory: 32Mi
          limits:
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: bundle
          mountPath: /etc/holdfast/serving
          readOnly: true
      volumes:
      - name: bundle
        secret:
          secretName: holdfast-apiserver-serving
          # Mount the CA certificate only. The pod waits until it exists.
          items:
          - {key: ca.crt, path: ca.crt}
