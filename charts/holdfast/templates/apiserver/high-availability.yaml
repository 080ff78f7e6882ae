{{- if and .Values.apiserver.enabled (include "holdfast.standby" .) }}
# The chart sets none of the fields that the active replica writes, so applying them again is
# harmless. The Lease has a label because Kubernetes does not track managedFields for an object
# that was applied without any fields.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata:
  name: holdfast-apiserver
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $ (dict "app.kubernetes.io/name" "holdfast-apiserver")) }}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata:
  name: holdfast-apiserver-active
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $ (dict "kubernetes.io/service-name" "holdfast-apiserver" "endpointslice.kubernetes.io/managed-by" "holdfast-apiserver")) }}
  annotations:
    kustomize.toolkit.fluxcd.io/ssa: IfNotPresent
addressType: {{ .Values.apiserver.ipFamily }}
ports:
- name: https
  port: {{ .Values.apiserver.containerPort }}
  protocol: TCP
---
# The only objects that the API server writes. "create" lets it restore a deleted one. With
# resourceNames, that verb works only through update or server-side apply.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast-apiserver:active
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [holdfast-apiserver]
  verbs: [get, update, create]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  resourceNames: [holdfast-apiserver-active]
  verbs: [get, update, patch, create]
# The aggregator of Kubernetes 1.33 and earlier reads Endpoints instead of EndpointSlices.
- apiGroups: [""]
  resources: [endpoints]
  resourceNames: [holdfast-apiserver]
  verbs: [get, update, patch, create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: holdfast-apiserver:active
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: holdfast-apiserver:active
subjects:
- kind: ServiceAccount
  name: holdfast-apiserver
  namespace: {{ .Release.Namespace | quote }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast-apiserver
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
spec:
  minAvailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: holdfast-apiserver
{{- end }}
