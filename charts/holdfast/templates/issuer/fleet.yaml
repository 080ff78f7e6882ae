{{- if eq .Values.certificates "issuer" }}
{{- range $namespace := include "holdfast.fleets" . | fromJsonArray }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: holdfast-fleet-issuer
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: holdfast-fleet-issuer
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [holdfast-fleet-ca, holdfast-controller-identity, holdfast-agent-identity, holdfast-fallback-certificate]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: holdfast-fleet-issuer
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: holdfast-fleet-issuer
subjects:
- kind: ServiceAccount
  name: holdfast-fleet-issuer
  namespace: {{ $namespace | quote }}
---
# The issuer fills these Secrets and has no permission to create others. They have no type, so
# that Secrets created by cert-manager can be taken over.
#
# Each fleet has its own CA, because any client with a controller certificate from this CA can
# load any configuration into the proxies.
apiVersion: v1
kind: Secret
metadata:
  name: holdfast-fleet-ca
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: holdfast-controller-identity
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: holdfast-agent-identity
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: holdfast-fallback-certificate
  namespace: {{ $namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
---
{{- $args := list "--authority=holdfast-fleet-ca" "--client=holdfast-controller-identity=controller.holdfast.internal" "--server=holdfast-agent-identity=agent.holdfast.internal"
  "--server=holdfast-fallback-certificate=fallback.holdfast.invalid" }}
{{ include "holdfast.issuer" (dict "root" $ "name" "holdfast-fleet-issuer" "namespace" $namespace "args" $args) }}
{{- end }}
{{- end }}
