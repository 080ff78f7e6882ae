{{- /* A Deployment of the controller's binary. Arguments: root, values, name, namespace, replicas, args. */}}
{{- define "holdfast.controller" -}}
{{- $v := .values }}
{{- $args := concat (list "--template=$(HOLDFAST_TEMPLATE)" "--agent-cert-dir=/etc/holdfast/agent-tls") .args }}
{{- with .root.Values.endpointNamespaces }}
{{- $args = append $args (printf "--endpoint-namespaces=%s" (join "," .)) }}
{{- end }}
{{- $env := list
  (dict "name" "HOLDFAST_TEMPLATE" "value" "edge")
  (dict "name" "GOMEMLIMIT" "value" (include "holdfast.goMemoryLimit" (dict "values" $v "perGiB" 512))) -}}
{{ include "holdfast.deployment" (dict "root" .root "values" $v "name" .name "app" .name "namespace" .namespace "replicas" .replicas "strategy" $v.updateStrategy) }}
      serviceAccountName: {{ .name }}
      terminationGracePeriodSeconds: 30
      containers:
      - name: controller
        command: [holdfast-controller]
        terminationMessagePolicy: FallbackToLogsOnError
        {{- include "holdfast.container" (dict "root" .root "image" "controller" "values" $v "args" $args "env" $env "fields" (list "POD_NAME" "POD_NAMESPACE" "POD_IP")) | nindent 8 }}
        {{- include "holdfast.healthProbes" . | nindent 8 }}
        volumeMounts:
        - {name: agent-tls, mountPath: /etc/holdfast/agent-tls, readOnly: true}
        - {name: tmp, mountPath: /tmp}
        {{- with $v.extraVolumeMounts }}{{ toYaml . | nindent 8 }}{{ end }}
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
      {{- with $v.extraVolumes }}{{ toYaml . | nindent 6 }}{{ end }}
{{- end }}
