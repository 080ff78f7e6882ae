{{- if .Values.recovery.enabled }}
{{- /* It shares the controllers' values, so that its haproxy -c accepts the same checkpoints. */}}
{{- $v := omit .Values.controller "updateStrategy" "topologySpreadConstraints" }}
{{- $_ := set $v "resources" (deepCopy (.Values.recovery.resources | default dict)) }}
{{- include "holdfast.raiseMemory" (dict "root" . "values" $v "requests" 896 "limits" 3072) }}
{{- if not (kindIs "invalid" .Values.recovery.affinity) }}{{ $_ := set $v "affinity" .Values.recovery.affinity }}{{ end }}
{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
---
{{ include "holdfast.controller" (dict "root" $ "values" $v "name" "holdfast-recovery" "namespace" $namespace "replicas" 1 "args" (list "--recovery-only")) }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: holdfast-recovery
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
---
# The recovery controller reads checkpoints. It writes only Leases and events.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast-recovery
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
rules:
- apiGroups: [haproxy-haptic.org]
  resources: [haproxytemplateconfigs]
  verbs: [list, watch]
- apiGroups: [haproxy-haptic.org]
  resources: [haproxycfgs]
  verbs: [get]
- apiGroups: [haproxy-haptic.org]
  resources: [haproxymapfiles, haproxygeneralfiles, haproxycrtlistfiles]
  verbs: [list]
# Checkpoints keep their certificates in Secrets.
- apiGroups: [""]
  resources: [secrets]
  verbs: [list]
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [holdfast-signing-key]
  verbs: [get]
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch]
# Optional. The dry run of recovery uses these to check whether more proxy pods could be created.
- apiGroups: [apps]
  resources: [replicasets, daemonsets]
  verbs: [list]
- apiGroups: [""]
  resources: [resourcequotas]
  verbs: [list]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, create, update]
- apiGroups: [""]
  resources: [events]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: holdfast-recovery
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: holdfast-recovery
subjects:
- kind: ServiceAccount
  name: holdfast-recovery
  namespace: {{ $namespace | quote }}
{{- end }}
{{- end }}
