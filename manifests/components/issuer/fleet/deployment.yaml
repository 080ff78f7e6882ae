apiVersion: apps/v1
kind: Deployment
metadata:
  name: holdfast-fleet-issuer
  labels:
    app.kubernetes.io/name: holdfast-fleet-issuer
spec:
  replicas: 1
  # A second replica would be safe but is not needed.
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: holdfast-fleet-issuer
  template:
    metadata:
      labels:
        app.kubernetes.io/name: holdfast-fleet-issuer
    spec:
      nodeSelector:
        kubernetes.io/os: linux
      serviceAccountName: holdfast-fleet-issuer
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: issuer
        image: holdfast-issuer
        command: [holdfast-issuer]
        args:
        - --authority=holdfast-fleet-ca
        - --client=holdfast-controller-identity=controller.holdfast.internal
        - --server=holdfast-agent-identity=agent.holdfast.internal
        - --server=holdfast-fallback-certificate=fallback.holdfast.invalid
        env:
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        ports:
        - name: health
          containerPort: 8081
        readinessProbe:
          httpGet:
            path: /readyz
            port: health
          periodSeconds: 2
        livenessProbe:
          httpGet:
            path: /livez
            port: health
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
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
---
# Allows kubelet probes and Prometheus scrapes only.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: holdfast-fleet-issuer
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: holdfast-fleet-issuer
  policyTypes: [Ingress]
  ingress:
  - ports:
    - port: 8081
