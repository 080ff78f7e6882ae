{{- if and .Values.apiserver.enabled (include "holdfast.standby" .) }}
# The API server creates these objects itself. With resourceNames, "create" works only through
# update or server-side apply. It needs "delete" to change the EndpointSlice's IP family, and to set
# an owner in clusters with the admission plugin OwnerReferencesPermissionEnforcement.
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
  verbs: [get, update, create, delete]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  resourceNames: [holdfast-apiserver-active]
  verbs: [get, update, patch, create, delete]
# The aggregator of Kubernetes 1.33 and earlier reads Endpoints instead of EndpointSlices.
- apiGroups: [""]
  resources: [endpoints]
  resourceNames: [holdfast-apiserver]
  verbs: [get, update, patch, create]
# OpenShift requires these permissions to write a pod's address into the two objects above.
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices/restricted]
  verbs: [create]
- apiGroups: [""]
  resources: [endpoints/restricted]
  verbs: [create]
# The Service owns the Lease and the EndpointSlice.
- apiGroups: [""]
  resources: [services]
  resourceNames: [holdfast-apiserver]
  verbs: [get]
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
