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
  # Keep every serving pod until its replacement has received a configuration.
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
        # The API server watches only the pods that have this label.
        app.kubernetes.io/component: loadbalancer
    spec:
      nodeSelector:
        kubernetes.io/os: linux
      serviceAccountName: holdfast-proxy
      # No container talks to the API server.
      automountServiceAccountToken: false
      priorityClassName: holdfast-fleet
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        # A replacement pod on a shared node is better than no replacement.
        whenUnsatisfiable: ScheduleAnyway
        labelSelector: &proxies
          matchLabels:
            app.kubernetes.io/name: holdfast-proxy
        matchLabelKeys: [pod-template-hash]
      # Zones are not a second constraint, because the scheduler ignores all constraints for a node
      # that lacks the label of one of them.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: topology.kubernetes.io/zone
              labelSelector: *proxies
      # Replace a proxy as soon as its node is reported as failed, which already takes up to 55 s.
      # The default would add five minutes.
      tolerations:
      - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 2}
      # 35 s for HAProxy's preStop sleep, plus 25 s for open connections. See docs/tasks/expose.md.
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
        env:
        - &name
          name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - &namespace
          name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - &uid
          name: POD_UID
          valueFrom:
            fieldRef:
              fieldPath: metadata.uid
        - &ip
          name: POD_IP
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
        image: haproxy:3.4
        # The controller validates with -dr too, so a host name that does not resolve is accepted
        # in both places. A custom image must set STOPSIGNAL SIGUSR1: on SIGTERM HAProxy cuts all
        # requests. It also needs /bin/sh, which opens the agent's pipe for the traffic metrics.
        # holdfast-logs, which the init container installs, runs HAProxy and copies its logs. If the
        # node forbids executing it, HAProxy writes them itself.
        command:
        - /bin/sh
        - -c
        - |
          if test -p /var/lib/holdfast/run/traffic.fifo; then
            exec 9<>/var/lib/holdfast/run/traffic.fifo
            export HOLDFAST_TRAFFIC_FD=9
          fi
          if test -e /var/lib/holdfast/run/holdfast-logs && /var/lib/holdfast/run/holdfast-logs --help >/dev/null; then
            exec /var/lib/holdfast/run/holdfast-logs "$0" "$@"
          fi
          exec "$0" "$@"
        - haproxy
        - -W
        - -dr
        - -S
        - /var/lib/holdfast/run/master.sock,level,admin
        - -f
        - /var/lib/holdfast/current/haproxy.cfg
        - -f
        - /var/lib/holdfast/nonce.cfg
        env:
        # Let jemalloc reuse large free areas. Otherwise a burst of uploads takes new memory although
        # the agent has just freed as much. Other allocators ignore this variable.
        - name: MALLOC_CONF
          value: lg_extent_max_active_fit:30
        - *name
        - *namespace
        - *uid
        - *ip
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
          # A long timeout keeps an overloaded proxy in service.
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
            # Keep accepting connections until external load balancers have removed this pod: 5 s
            # for kube-proxy plus three health checks of 10 s each.
            sleep:
              seconds: 35
        # The limit covers open connections and the old workers that remain after reloads.
        resources:
          requests:
            cpu: 100m
            memory: 128Mi
          limits:
            memory: 2Gi
        securityContext: *restricted
        volumeMounts:
        - name: state
          mountPath: /var/lib/holdfast
        - name: auth
          mountPath: /var/lib/holdfast-auth
          readOnly: true
      - name: agent
        image: holdfast-agent
        command: [holdfast-agent, run]
        args:
        - --dir=/var/lib/holdfast
        - --tls-dir=/etc/holdfast/tls
        # The number of old workers that fit into HAProxy's memory limit.
        - --max-old-workers=8
        env:
        # The agent ends stalled streams before HAProxy reaches this limit.
        - name: HAPROXY_MEMORY_LIMIT
          valueFrom:
            resourceFieldRef:
              containerName: haproxy
              resource: limits.memory
              divisor: "1"
        - *name
        - *namespace
        - *uid
        - *ip
        ports:
        - name: agent
          containerPort: 9444
        - name: health
          containerPort: 9445
        # The agent has no readiness probe, because HAProxy keeps serving while the agent is busy
        # or hung. These probes use a local socket, which other pods cannot flood.
        startupProbe:
          exec: &alive
            command: [holdfast-agent, alive]
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 60
        # Restarting the agent makes the pod briefly NotReady, so the threshold is high.
        livenessProbe:
          exec: *alive
          periodSeconds: 30
          timeoutSeconds: 10
          failureThreshold: 10
        lifecycle:
          preStop:
            # Keep the agent running until HAProxy has exited. It is not a native sidecar, because
            # HAProxy must be able to start without it.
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
      # Answers basic and external authentication. It has no readiness or startup probe, so that other routes
      # stay in service if it hangs. After SIGTERM, it waits until the agent has seen HAProxy exit.
      - name: auth
        image: holdfast-agent
        command: [holdfast-auth]
        livenessProbe:
          exec:
            command: [holdfast-auth, alive]
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
          # SIGTERM does not end the process while HAProxy runs.
          terminationGracePeriodSeconds: 1
        env:
        - name: GOMEMLIMIT
          value: 384MiB
        resources:
          requests:
            cpu: 20m
            memory: 32Mi
          limits:
            memory: 512Mi
        securityContext:
          # As another user, it can neither read private keys nor open HAProxy's sockets.
          runAsUser: 65533
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: state
          mountPath: /var/lib/holdfast
          readOnly: true
        - name: auth
          mountPath: /var/lib/holdfast-auth
      volumes:
      # A reboot empties this volume, so the pod cannot return with outdated routes and endpoints. The files count
      # towards the agent's memory limit. A sizeLimit could make updates fail while memory is still free.
      - name: state
        emptyDir:
          medium: Memory
      # The cluster autoscaler does not remove a node whose pods have an emptyDir on disk.
      - name: auth
        emptyDir:
          medium: Memory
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
  # Allows draining a node whose proxy pods are NotReady.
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
