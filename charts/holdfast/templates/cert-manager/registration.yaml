{{- if and .Values.apiserver.enabled (eq .Values.certificates "cert-manager") }}
{{- $args := list "--bundle=/etc/holdfast/serving/ca.crt" (printf "--inject-ca-from=%s/holdfast-apiserver-ca" .Release.Namespace) }}
# Creates the APIService once the API server responds. It is a hook, because a Job is immutable.
apiVersion: batch/v1
kind: Job
metadata:
  name: holdfast-registration
  namespace: {{ .Release.Namespace | quote }}
  {{- include "holdfast.labels" (list $) }}
  annotations:
    argocd.argoproj.io/hook: Sync
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  ttlSecondsAfterFinished: 30
  template:
    {{- include "holdfast.issuerJobPod" (dict "root" $ "name" "register" "serviceAccount" "holdfast-issuer" "restartPolicy" "OnFailure" "args" $args) | nindent 4 }}
        volumeMounts:
        - {name: bundle, mountPath: /etc/holdfast/serving, readOnly: true}
      volumes:
      - name: bundle
        secret:
          secretName: holdfast-apiserver-serving
          items:
          - {key: ca.crt, path: ca.crt}
{{- end }}
