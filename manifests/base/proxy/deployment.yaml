apiVersion: v1
kind: ServiceAccount
metadata:
  name: holdfast-proxy
automountServiceAccountToken: false
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: proxy
  labels:
    app.kubernetes.io/name: holdfast-proxy
spec:
  replicas: 2
  # While new pods stay empty, those that serve stay too.
  strategy:
    rollingUpdate:
      maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: holdfast-proxy
  template:
    metadata:
      labels:
        app.kubernetes.io/name: holdfast-proxy
    spec:
      serviceAccountName: holdfast-proxy
      # Neither HAProxy nor the agent talks to the API server.
      automountServiceAccountToken: false
      priorityClassName: holdfast-fleet
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        # A replacement on a shared node is better than none.
        whenUnsatisfiable: ScheduleAnyway
        labelSelector: &proxies
          matchLabels:
            app.kubernetes.io/name: holdfast-proxy
        matchLabelKeys: [pod-template-hash]
      - topologyKey: topology.kubernetes.io/zone
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector: *proxies
        matchLabelKeys: [pod-template-hash]
      # The sleep of HAProxy's preStop hook, and 25 s for its connections: docs/install.md.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      initContainers:
      - name: init
        image: holdfast-agent
        command: [holdfast-agent, init]
        args: [--dir=/var/lib/holdfast]
        env: &env
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: POD_UID
          valueFrom:
            fieldRef:
              fieldPath: metadata.uid
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        resources: &agent
          requests:
            cpu: 20m
            memory: 64Mi
          limits:
            memory: 512Mi
        securityContext: &restricted
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: state
          mountPath: /var/lib/holdfast
      containers:
      - name: haproxy
        image: haproxy:3.2
        # -dr because the gate judges with -dr too: a name that does not resolve
        # must not be fatal in one place and fine in the other.
        command:
        - haproxy
        - -W
        - -dr
        - -S
        - /var/lib/holdfast/run/master.sock,level,admin
        - -f
        - /var/lib/holdfast/current/haproxy.cfg
        - -f
        - /var/lib/holdfast/nonce.cfg
        env: *env
        ports:
        - name: http
          containerPort: 8080
        - name: https
          containerPort: 8443
        - name: status
          containerPort: 8404
        - name: metrics
          containerPort: 8405
        readinessProbe:
          httpGet:
            path: /ready
            port: status
          periodSeconds: 1
          # One that is busy is no better replaced by none.
          timeoutSeconds: 5
          failureThreshold: 3
        livenessProbe:
          httpGet:
            path: /healthz
            port: status
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        lifecycle:
          preStop:
            # Until the last load balancer sends no client here: from then on it accepts
            # nothing. 5 s for the nodes, and three checks of 10 s.
            sleep:
              seconds: 35
        # Room for the connections, and for workers of earlier configurations.
        resources:
          requests:
            cpu: 100m
            memory: 256Mi
          limits:
            memory: 2Gi
        securityContext: *restricted
        volumeMounts:
        - name: state
          mountPath: /var/lib/holdfast
      - name: agent
        image: holdfast-agent
        command: [holdfast-agent, run]
        args:
        - --dir=/var/lib/holdfast
        - --tls-dir=/etc/holdfast/tls
        # As many as fit into HAProxy's memory.
        - --max-old-workers=8
        env: *env
        ports:
        - name: agent
          containerPort: 9444
        - name: health
          containerPort: 9445
        # No readiness probe: HAProxy serves on while its agent is busy or hangs. Asked
        # over the local socket, which no other pod reaches.
        startupProbe:
          exec: &alive
            command: [holdfast-agent, alive]
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 60
        # Its restart makes the pod unready for a moment, so that it comes late.
        livenessProbe:
          exec: *alive
          periodSeconds: 30
          timeoutSeconds: 10
          failureThreshold: 10
        lifecycle:
          preStop:
            # It answers for HAProxy until that has ended. No sidecar in Kubernetes'
            # sense: HAProxy must be able to start without it.
            exec:
              command: [holdfast-agent, drain, --bound=5m]
        resources: *agent
        securityContext: *restricted
        volumeMounts:
        - name: state
          mountPath: /var/lib/holdfast
        - name: tls
          mountPath: /etc/holdfast/tls
          readOnly: true
      volumes:
      - name: state
        emptyDir: {}
      - name: tls
        secret:
          secretName: holdfast-agent-identity
          items:
          - {key: tls.crt, path: tls.crt}
          - {key: tls.key, path: tls.key}
          - {key: ca.crt, path: ca.crt}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: proxy
spec:
  maxUnavailable: 1
  # A node can be drained of pods that do not serve.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: holdfast-proxy
---
apiVersion: v1
kind: Service
metadata:
  name: proxy
  labels:
    app.kubernetes.io/name: holdfast-proxy
spec:
  selector:
    app.kubernetes.io/name: holdfast-proxy
  ports:
  - name: http
    port: 80
    targetPort: http
  - name: https
    port: 443
    targetPort: https
