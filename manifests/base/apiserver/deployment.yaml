# The API server has a high priority because namespace deletion stalls in the whole cluster while
# an aggregated API is unavailable.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: holdfast-apiserver
value: 900000
description: The Holdfast API server. Namespace deletion stalls while it is unavailable.
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: holdfast-apiserver
  namespace: holdfast-system
  labels:
    app.kubernetes.io/name: holdfast-apiserver
spec:
  # A client's list and watch must reach the same process. The high-availability component adds a
  # standby replica.
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: holdfast-apiserver
  template:
    metadata:
      labels:
        app.kubernetes.io/name: holdfast-apiserver
    spec:
      nodeSelector:
        kubernetes.io/os: linux
      serviceAccountName: holdfast-apiserver
      priorityClassName: holdfast-apiserver
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector: &replicas
          matchLabels:
            app.kubernetes.io/name: holdfast-apiserver
        matchLabelKeys: [pod-template-hash]
      # Zones are not a second constraint, because the scheduler ignores all constraints for a node
      # that lacks the label of one of them.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: topology.kubernetes.io/zone
              labelSelector: *replicas
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: apiserver
        image: holdfast-apiserver
        command: [holdfast-apiserver]
        args:
        - --bind-address=$(POD_IP)
        # Firewalls between the control plane and the nodes, as in private GKE clusters, allow the
        # kubelet's port. With hostNetwork, choose another one.
        - --secure-port=10250
        - --tls-cert-file=/etc/holdfast/serving/tls.crt
        - --tls-private-key-file=/etc/holdfast/serving/tls.key
        env:
        # Stay below the memory limit, so that Go collects garbage before the container is
        # OOM-killed.
        - name: GOMEMLIMIT
          value: 440MiB
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        ports:
        - name: https
          containerPort: 10250
        readinessProbe:
          httpGet:
            scheme: HTTPS
            path: /readyz
            port: https
          periodSeconds: 2
          failureThreshold: 2
        # The thresholds are high so that a slow initial verification does not restart the
        # container.
        livenessProbe:
          httpGet:
            scheme: HTTPS
            path: /livez
            port: https
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        resources:
          requests:
            cpu: 50m
            memory: 96Mi
          limits:
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: serving
          mountPath: /etc/holdfast/serving
          readOnly: true
      volumes:
      - name: serving
        secret:
          secretName: holdfast-apiserver-serving
          # Listing the keys makes the pod wait until the issuer has written them.
          items:
          - {key: tls.crt, path: tls.crt}
          - {key: tls.key, path: tls.key}
