{{- /* manifests/base/proxy/deployment.yaml explains the probes and hooks. */}}
{{- $v := deepCopy .Values.proxy }}
{{- include "holdfast.raiseMemory" (dict "root" . "values" $v "requests" 768 "limits" 5120) }}
{{- include "holdfast.raiseMemory" (dict "root" . "values" $v.agent "requests" 512 "limits" 1280) }}
{{- $fields := list "POD_NAME" "POD_NAMESPACE" "POD_UID" "POD_IP" }}
{{- $agentArgs := list "--dir=/var/lib/holdfast" "--tls-dir=/etc/holdfast/tls" "--max-old-workers=8" }}
{{- if include "holdfast.localMetrics" . }}
{{- $agentArgs = append $agentArgs "--health-listen=127.0.0.1:9445" }}
{{- end }}
{{- if include "holdfast.isLarge" . }}
{{- $agentArgs = append $agentArgs "--large-fleet" }}
{{- end }}
{{- $agentEnv := list }}
{{- if dig "limits" "memory" "" ($v.resources | default dict) }}
{{- $limit := dict "containerName" "haproxy" "resource" "limits.memory" "divisor" "1" }}
{{- $agentEnv = list (dict "name" "HAPROXY_MEMORY_LIMIT" "valueFrom" (dict "resourceFieldRef" $limit)) }}
{{- end }}
{{- /* If proxy.auth is null, the container gets the agent's resources and security context. */}}
{{- $auth := merge (dict "image" $v.agent.image) (deepCopy ($v.auth | default (pick $v.agent "resources" "containerSecurityContext"))) }}
{{- include "holdfast.raiseMemory" (dict "root" . "values" $auth "requests" 64 "limits" 1280) }}
{{- $podContext := $v.podSecurityContext | default dict }}
{{- if and $podContext.fsGroup (not (kindIs "invalid" $podContext.runAsUser)) }}
{{- $_ := set $auth "containerSecurityContext" (merge ($auth.containerSecurityContext | default dict) (dict "runAsUser" (add1 $podContext.runAsUser))) }}
{{- end }}
{{- $authEnv := list (dict "name" "GOMEMLIMIT" "value" (include "holdfast.goMemoryLimit" (dict "values" $auth "perGiB" 768))) }}
{{- $isDaemonSet := eq (toString $v.kind) "DaemonSet" }}
{{- $tolerations := list }}
{{- if not (kindIs "invalid" $v.nodeFailureTolerationSeconds) }}
{{- $tolerations = list (dict "key" "node.kubernetes.io/unreachable" "operator" "Exists" "effect" "NoExecute" "tolerationSeconds" $v.nodeFailureTolerationSeconds) }}
{{- end }}
{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
{{- $deployment := dict "root" $ "values" $v "name" "proxy" "app" "holdfast-proxy" "namespace" $namespace
  "tolerations" $tolerations "strategy" (include "holdfast.proxyStrategy" $ | fromJson) }}
{{- if not $v.autoscaling.enabled }}
{{- $_ := set $deployment "replicas" $v.replicaCount }}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: holdfast-proxy
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
automountServiceAccountToken: false
---
{{ include (ternary "holdfast.daemonSet" "holdfast.deployment" $isDaemonSet) $deployment }}
      {{- if $v.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      serviceAccountName: holdfast-proxy
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: {{ int $v.terminationGracePeriodSeconds }}
      initContainers:
      - name: init
        command: [holdfast-agent, init]
        {{- include "holdfast.container" (dict "root" $ "image" "agent" "values" (omit $v.agent "extraArgs") "args" (list "--dir=/var/lib/holdfast") "fields" $fields) | nindent 8 }}
        volumeMounts:
        - {name: state, mountPath: /var/lib/holdfast}
        {{- with $v.agent.extraVolumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
      containers:
      - name: haproxy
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
        {{- /* Let jemalloc reuse the memory of the uploads that the agent has ended. */}}
        {{- $haproxyEnv := list (dict "name" "MALLOC_CONF" "value" "lg_extent_max_active_fit:30") }}
        {{- include "holdfast.container" (dict "root" $ "image" "haproxy" "values" $v "env" $haproxyEnv "fields" $fields) | nindent 8 }}
        ports:
        {{- range $name, $port := include "holdfast.proxyPorts" $ | fromJson }}
        - {name: {{ $name }}, containerPort: {{ $port }}{{ with get ($v.hostPorts | default dict) $name }}, hostPort: {{ . }}{{ end }}}
        {{- end }}
        - {name: status, containerPort: 8404}
        - {name: metrics, containerPort: 8405}
        readinessProbe:
          httpGet: {path: /ready, port: status}
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 3
        livenessProbe:
          httpGet: {path: /healthz, port: status}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        lifecycle:
          preStop:
            sleep:
              seconds: {{ int $v.preStopSleepSeconds }}
        volumeMounts:
        - {name: state, mountPath: /var/lib/holdfast}
        - {name: auth, mountPath: /var/lib/holdfast-auth, readOnly: true}
        {{- with $v.extraVolumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
      - name: agent
        command: [holdfast-agent, run]
        {{- include "holdfast.container" (dict "root" $ "image" "agent" "values" $v.agent "args" $agentArgs "env" $agentEnv "fields" $fields) | nindent 8 }}
        ports:
        - {name: agent, containerPort: 9444}
        - {name: health, containerPort: 9445}
        startupProbe:
          exec:
            command: [holdfast-agent, alive]
          periodSeconds: 1
          timeoutSeconds: 5
          failureThreshold: 60
        livenessProbe:
          exec:
            command: [holdfast-agent, alive]
          periodSeconds: 30
          timeoutSeconds: 10
          failureThreshold: 10
        lifecycle:
          preStop:
            exec:
              command: [holdfast-agent, drain, --bound=5m]
        volumeMounts:
        - {name: state, mountPath: /var/lib/holdfast}
        - {name: tls, mountPath: /etc/holdfast/tls, readOnly: true}
        {{- with $v.agent.extraVolumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
      - name: auth
        command: [holdfast-auth]
        livenessProbe:
          exec:
            command: [holdfast-auth, alive]
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
          terminationGracePeriodSeconds: 1
        {{- include "holdfast.container" (dict "root" $ "image" "agent" "values" $auth "env" $authEnv) | nindent 8 }}
        volumeMounts:
        - {name: state, mountPath: /var/lib/holdfast, readOnly: true}
        - {name: auth, mountPath: /var/lib/holdfast-auth}
        {{- with $auth.extraVolumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
      volumes:
      - name: state
        emptyDir: {medium: Memory}
      - name: auth
        emptyDir: {medium: Memory}
      - name: tls
        secret:
          secretName: holdfast-agent-identity
          items:
          - {key: tls.crt, path: tls.crt}
          - {key: tls.key, path: tls.key}
          - {key: ca.crt, path: ca.crt}
      {{- with $v.extraVolumes }}{{ toYaml . | nindent 6 }}{{ end }}
{{- /* A drain does not evict the pods of a DaemonSet. */}}
{{- if not $isDaemonSet }}
{{- include "holdfast.disruptionBudget" $deployment }}
{{- end }}
{{- end }}
