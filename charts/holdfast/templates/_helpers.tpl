{{- /* The namespaces that this release serves, as JSON. */}}
{{- define "holdfast.namespaces" }}
{{- .Values.namespaces | default (ternary (list "edge") (list "haptic") (eq .Values.mode "full")) | toJson }}
{{- end }}

{{- /* The namespaces that get a fleet, as JSON. */}}
{{- define "holdfast.fleets" }}
{{- if eq .Values.mode "full" }}{{ include "holdfast.namespaces" . }}{{ else }}[]{{ end }}
{{- end }}

{{- /* The namespace of the change log. Empty if this release records none. */}}
{{- define "holdfast.logNamespace" }}
{{- if and .Values.apiserver.enabled (.Values.apiserver.changeLog).enabled }}{{ .Values.apiserver.changeLog.namespace }}{{ end }}
{{- end }}

{{- /* The namespaces that this release creates and never deletes, as JSON. */}}
{{- define "holdfast.keptNamespaces" }}
{{- append (include "holdfast.fleets" . | fromJsonArray) (include "holdfast.logNamespace" .) | compact | toJson }}
{{- end }}

{{- define "holdfast.apiserverNamespace" }}
{{- if .Values.apiserver.enabled }}{{ .Release.Namespace }}{{ else }}{{ .Values.apiserver.existingNamespace }}{{ end }}
{{- end }}

{{- define "holdfast.apiserverReplicas" }}
{{- .Values.apiserver.replicaCount | default (ternary 2 1 (eq .Values.mode "full")) }}
{{- end }}

{{- /* Not empty if the API server has a standby replica. */}}
{{- define "holdfast.standby" }}
{{- if gt (include "holdfast.apiserverReplicas" . | int) 1 }}true{{ end }}
{{- end }}

{{- /* Not empty if the API server and the fleets get NetworkPolicies. */}}
{{- define "holdfast.networkPolicies" }}
{{- $enabled := .Values.networkPolicy.enabled }}
{{- if ternary (eq .Values.mode "full") $enabled (kindIs "invalid" $enabled) }}true{{ end }}
{{- end }}

{{- /* The namespace/name of the Helm release that owns the given object, or "/" if none does. */}}
{{- define "holdfast.owner" }}
{{- dig "metadata" "annotations" "meta.helm.sh/release-namespace" "" . }}/{{ dig "metadata" "annotations" "meta.helm.sh/release-name" "" . }}
{{- end }}

{{- /* The IngressClass of a fleet. Arguments: root, namespace, and optionally name. */}}
{{- define "holdfast.ingressClass" }}
{{- .name | default .root.Values.ingress.className }}
{{- if ne .namespace (include "holdfast.fleets" .root | fromJsonArray | first) }}-{{ .namespace }}{{ end }}
{{- end }}

{{- /* Prints an object that a deployment tool must not delete, because checkpoints depend on it. */}}
{{- define "holdfast.kept" }}
{{- $annotations := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" "kustomize.toolkit.fluxcd.io/prune" "disabled" }}
{{- merge . (dict "metadata" (dict "annotations" $annotations)) | toYaml }}
{{- end }}

{{- /*
Prints the labels of an object, if it has any. The argument is a list of the root context and the
object's own label sets. An earlier set takes precedence, and commonLabels comes last.
*/}}
{{- define "holdfast.labels" }}
{{- $labels := dict }}
{{- range append (rest .) (first .).Values.commonLabels | reverse }}
{{- range $key, $value := . }}{{ $_ := set $labels $key $value }}{{ end }}
{{- end }}
{{- with $labels }}
  labels: {{- toYaml . | nindent 4 }}
{{- end }}
{{- end }}
