apiVersion: apps/v1
kind: Deployment
metadata:
  name: holdfast-controller
  labels:
    app.kubernetes.io/name: holdfast-controller
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: holdfast-controller
  template:
    metadata:
      labels:
        app.kubernetes.io/name: holdfast-controller
    spec:
      nodeSelector:
        kubernetes.io/os: linux
      serviceAccountName: holdfast-controller
      priorityClassName: holdfast-fleet
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector: &controllers
          matchLabels:
            app.kubernetes.io/name: holdfast-controller
        matchLabelKeys: [pod-template-hash]
      # Zones are not a second constraint, because the scheduler ignores all constraints for a node
      # that lacks the label of one of them.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: topology.kubernetes.io/zone
              labelSelector: *controllers
      # Longer than the 15 s drain timeout plus the final checkpoint publication.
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
            cpu: 100m
            memory: 208Mi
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
      # The controller writes each configuration here, private keys included, while haproxy -c checks it.
      - name: tmp
        emptyDir:
          medium: Memory
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast-controller
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: holdfast-controller
