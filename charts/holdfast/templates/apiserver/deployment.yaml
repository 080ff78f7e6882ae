{{- if .Values.apiserver.enabled }}
{{- $v := deepCopy .Values.apiserver }}
{{- $fleets := include "holdfast.namespaces" . | fromJsonArray | len }}
{{- include "holdfast.raiseMemory" (dict "root" . "values" $v "requests" (mul 768 $fleets) "limits" (mul 1280 $fleets)) }}
{{- $args := list "--bind-address=$(POD_IP)" (printf "--secure-port=%d" (int $v.containerPort))
  "--tls-cert-file=/etc/holdfast/serving/tls.crt" "--tls-private-key-file=/etc/holdfast/serving/tls.key" }}
{{- $fields := list "POD_IP" }}
{{- /* A client's list and watch must reach the same process, so with one replica the old pod stops before the new one starts. */}}
{{- $strategy := dict "type" "Recreate" }}
{{- if include "holdfast.standby" . }}
{{- $args = concat $args (list "--active-lease=holdfast-apiserver" "--active-service=holdfast-apiserver" "--active-namespace=$(POD_NAMESPACE)") }}
{{- $fields = append $fields "POD_NAMESPACE" }}
{{- /* With hostNetwork, an additional pod would need a node on which the port is free. */}}
{{- $surge := ternary 0 1 ($v.hostNetwork | default false) }}
{{- $strategy = dict "type" "RollingUpdate" "rollingUpdate" (dict "maxSurge" $surge "maxUnavailable" (sub 1 $surge)) }}
{{- end }}
{{- if $v.auditLog }}
{{- $args = concat $args (list "--audit-policy-file=/etc/holdfast/audit/policy.yaml" "--audit-log-path=-") }}
{{- end }}
{{- if not $v.secretAccess }}
{{- $args = append $args "--without-secrets" }}
{{- end }}
{{- with include "holdfast.logNamespace" . }}
{{- $args = append $args (printf "--change-log-namespace=%s" .) }}
{{- end }}
{{- with include "holdfast.routeFleets" . }}
{{- $args = append $args (printf "--route-fleets=%s" .) }}
{{- end }}
{{- if include "holdfast.isLarge" . }}
{{- $args = append $args "--large-fleets" }}
{{- end }}
{{- if $v.clusterWideWatches }}
{{- /* The annotation restarts the server, which tries cluster-wide watches only when it starts. */}}
{{- $annotations := merge (dict "retained.haproxy-haptic.org/cluster-wide-watches" "true") ($v.podAnnotations | default dict) }}
{{- $_ := set $v "podAnnotations" $annotations }}
{{- end }}
{{- $served := concat (include "holdfast.namespaces" . | fromJsonArray) ($v.extraNamespaces | default list) | uniq }}
{{- $args = append $args (printf "--namespaces=%s" (join "," $served)) }}
{{- $env := list (dict "name" "GOMEMLIMIT" "value" (include "holdfast.goMemoryLimit" (dict "values" $v "perGiB" 880))) }}
{{- $auditPolicy := .Files.Get "files/audit-policy.yaml" }}
{{- $auditConfigMap := printf "holdfast-apiserver-audit-%s" (sha256sum $auditPolicy | trunc 10) }}
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: holdfast-apiserver
  {{- include "holdfast.labels" (list $) }}
value: 900000
description: The Holdfast API server. Namespace deletion stalls while it is unavailable.
---
{{ include "holdfast.deployment" (dict "root" $ "values" $v "name" "holdfast-apiserver" "app" "holdfast-apiserver"
  "namespace" .Release.Namespace "replicas" (include "holdfast.apiserverReplicas" . | int) "strategy" $strategy) }}
      serviceAccountName: holdfast-apiserver
      terminationGracePeriodSeconds: 30
      {{- if $v.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      containers:
      - name: apiserver
        command: [holdfast-apiserver]
        {{- include "holdfast.container" (dict "root" $ "image" "apiserver" "values" $v "args" $args "env" $env "fields" $fields) | nindent 8 }}
        ports:
        - name: https
          containerPort: {{ $v.containerPort }}
        readinessProbe:
          httpGet: {scheme: HTTPS, path: /readyz, port: https}
          periodSeconds: 2
          failureThreshold: 2
        livenessProbe:
          httpGet: {scheme: HTTPS, path: /livez, port: https}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 6
        volumeMounts:
        - {name: serving, mountPath: /etc/holdfast/serving, readOnly: true}
        {{- if $v.auditLog }}
        - {name: audit, mountPath: /etc/holdfast/audit, readOnly: true}
        {{- end }}
        {{- with $v.extraVolumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
      volumes:
      - name: serving
        secret:
          secretName: holdfast-apiserver-serving
          # Listing the keys makes the pod wait until the issuer has written them.
          items:
          - {key: tls.crt, path: tls.crt}
          - {key: tls.key, path: tls.key}
      {{- with $v.extraVolumes }}{{ toYaml . | nindent 6 }}{{ end }}
      {{- if $v.auditLog }}
      - name: audit
        configMap:
          name: {{ $auditConfigMap }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $auditConfigMap }}
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
data:
  policy.yaml: | {{- $auditPolicy | nindent 4 }}
      {{- end }}
{{- end }}
