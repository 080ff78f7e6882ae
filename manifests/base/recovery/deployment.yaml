apiVersion: apps/v1
kind: Deployment
metadata:
  name: holdfast-recovery
  labels:
    app.kubernetes.io/name: holdfast-recovery
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: holdfast-recovery
  template:
    metadata:
      labels:
        app.kubernetes.io/name: holdfast-recovery
    spec:
      nodeSelector:
        kubernetes.io/os: linux
      serviceAccountName: holdfast-recovery
      priorityClassName: holdfast-fleet
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: topology.kubernetes.io/zone
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: holdfast-controller
      # Longer than the 15 s drain timeout.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: controller
        image: holdfast-controller
        command: [holdfast-controller]
        # Makes kubectl describe pod show why a controller did not start.
        terminationMessagePolicy: FallbackToLogsOnError
        args:
        - --template=$(HOLDFAST_TEMPLATE)
        - --agent-cert-dir=/etc/holdfast/agent-tls
        - --recovery-only
        env:
        - name: HOLDFAST_TEMPLATE
          value: edge
        # GOMEMLIMIT is half of the memory limit, so change them together. It does not cover
        # haproxy -c and its files, which take about 150 MiB with 3,000 certificates.
        - name: GOMEMLIMIT
          value: 512MiB
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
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
            cpu: 50m
            memory: 64Mi
          limits:
            memory: 1Gi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: agent-tls
          mountPath: /etc/holdfast/agent-tls
          readOnly: true
        - name: tmp
          mountPath: /tmp
      volumes:
      - name: agent-tls
        secret:
          secretName: holdfast-controller-identity
          items:
          - {key: tls.crt, path: tls.crt}
          - {key: tls.key, path: tls.key}
          - {key: ca.crt, path: ca.crt}
      # The controller writes the checkpoint here, private keys included, while haproxy -c checks it.
      - name: tmp
        emptyDir:
          medium: Memory
