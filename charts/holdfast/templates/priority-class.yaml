{{- if and (eq .Values.mode "full") .Values.apiserver.enabled }}
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: holdfast-fleet
  {{- include "holdfast.labels" (list $) }}
value: 1000000
description: Holdfast's HAProxy pods and their controllers.
{{- end }}
