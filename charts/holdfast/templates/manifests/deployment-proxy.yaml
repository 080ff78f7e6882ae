# Generated from manifests/ by make generate.
{{- range $namespace := include "holdfast.namespaces" . | fromJsonArray }}
---
{{- if eq $.Values.mode "full" }}
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: holdfast-proxy
  name: proxy
  namespace: {{ $namespace | quote }}
spec:
{{- if not (kindIs "invalid" $.Values.replicas.proxy) }}
  replicas: {{ $.Values.replicas.proxy }}
{{- end }}
  selector:
    matchLabels:
      app.kubernetes.io/name: holdfast-proxy
  strategy:
    rollingUpdate:
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: holdfast-proxy
    spec:
      automountServiceAccountToken: false
      containers:
      - command:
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
        image: {{ list (trimSuffix "/" $.Values.registry) $.Values.images.haproxy | compact | join "/" }}
        lifecycle:
          preStop:
            sleep:
              seconds: 35
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: status
          periodSeconds: 10
          timeoutSeconds: 5
        name: haproxy
        ports:
        - containerPort: 8080
          name: http
        - containerPort: 8443
          name: https
        - containerPort: 8404
          name: status
        - containerPort: 8405
          name: metrics
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /ready
            port: status
          periodSeconds: 1
          timeoutSeconds: 5
        resources:
          limits:
            memory: 2Gi
          requests:
            cpu: 100m
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /var/lib/holdfast
          name: state
      - args:
        - --dir=/var/lib/holdfast
        - --tls-dir=/etc/holdfast/tls
        - --max-old-workers=8
        command:
        - holdfast-agent
        - run
        env:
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
        image: {{ list (trimSuffix "/" $.Values.registry) $.Values.images.agent | compact | join "/" }}
        lifecycle:
          preStop:
            exec:
              command:
              - holdfast-agent
              - drain
              - --bound=5m
        livenessProbe:
          exec:
            command:
            - holdfast-agent
            - alive
          failureThreshold: 10
          periodSeconds: 30
          timeoutSeconds: 10
        name: agent
        ports:
        - containerPort: 9444
          name: agent
        - containerPort: 9445
          name: health
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 20m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          exec:
            command:
            - holdfast-agent
            - alive
          failureThreshold: 60
          periodSeconds: 1
          timeoutSeconds: 5
        volumeMounts:
        - mountPath: /var/lib/holdfast
          name: state
        - mountPath: /etc/holdfast/tls
          name: tls
          readOnly: true
      initContainers:
      - args:
        - --dir=/var/lib/holdfast
        command:
        - holdfast-agent
        - init
        env:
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
        image: {{ list (trimSuffix "/" $.Values.registry) $.Values.images.agent | compact | join "/" }}
        name: init
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 20m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /var/lib/holdfast
          name: state
      priorityClassName: holdfast-fleet
      securityContext:
        fsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: holdfast-proxy
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: holdfast-proxy
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: holdfast-proxy
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - emptyDir: {}
        name: state
      - name: tls
        secret:
          items:
          - key: tls.crt
            path: tls.crt
          - key: tls.key
            path: tls.key
          - key: ca.crt
            path: ca.crt
          secretName: holdfast-agent-identity
{{- end }}
{{- end }}
