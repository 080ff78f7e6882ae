{{- /* The namespaces that this release serves, as JSON. */}}
{{- define "holdfast.namespaces" }}
{{- .Values.namespaces | default (ternary (list "edge") (list "haptic") (eq .Values.mode "full")) | toJson }}
{{- end }}

{{- /* The namespaces that get a fleet, as JSON. */}}
{{- define "holdfast.fleets" }}
{{- if eq .Values.mode "full" }}{{ include "holdfast.namespaces" . }}{{ else }}[]{{ end }}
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

{{- /* Not empty if lookup can read the cluster. It cannot in "helm template" or Argo CD. */}}
{{- define "holdfast.connected" }}
{{- if lookup "v1" "Namespace" "" "kube-system" }}true{{ end }}
{{- end }}

{{- /* The namespace/name of the Helm release that owns the given object, or "/" if none does. */}}
{{- define "holdfast.owner" }}
{{- dig "metadata" "annotations" "meta.helm.sh/release-namespace" "" . }}/{{ dig "metadata" "annotations" "meta.helm.sh/release-name" "" . }}
{{- end }}

{{- /* The IngressClass of a fleet. Arguments: root, namespace. */}}
{{- define "holdfast.ingressClass" }}
{{- .root.Values.ingress.className }}
{{- if ne .namespace (include "holdfast.fleets" .root | fromJsonArray | first) }}-{{ .namespace }}{{ end }}
{{- end }}

{{- /*
Not empty if this revision creates both the template and its CRD.

Helm rejects a release that contains an object of an unknown kind, and its crds/ directory is
neither conditional nor upgraded. This one revision therefore creates the CRDs, the namespaces and
the templates as hooks, which Helm resolves one by one. They carry the release's ownership
metadata, so the next revision adopts them as ordinary objects.
*/}}
{{- define "holdfast.bootstrap" }}
{{- if and (eq .Values.mode "full") .Values.ingress.enabled (include "holdfast.connected" .) }}
{{- if not (lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" "haproxytemplateconfigs.haproxy-haptic.org") }}true{{ end }}
{{- end }}
{{- end }}

{{- /*
Prints an object that survives "helm uninstall", because deleting it would delete the checkpoints.
Arguments: root, object, and weight, which orders the hooks of holdfast.bootstrap.
*/}}
{{- define "holdfast.kept" }}
{{- $metadata := dict "annotations" (dict "helm.sh/resource-policy" "keep") }}
{{- if include "holdfast.bootstrap" .root }}
{{- /* Without a delete policy, Helm would delete an existing object before it runs the hook. */}}
{{- $_ := merge $metadata.annotations (dict
  "helm.sh/hook" "pre-install,pre-upgrade,pre-rollback"
  "helm.sh/hook-weight" (toString .weight)
  "helm.sh/hook-delete-policy" "never"
  "meta.helm.sh/release-name" .root.Release.Name
  "meta.helm.sh/release-namespace" .root.Release.Namespace) }}
{{- $_ := set $metadata "labels" (dict "app.kubernetes.io/managed-by" "Helm") }}
{{- end }}
{{- merge .object (dict "metadata" $metadata) | toYaml }}
{{- end }}
