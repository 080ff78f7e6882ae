{{- /* An upgrade with --reuse-values may lack the value, and must still get the webhook. */}}
{{- if and (include "holdfast.routeFleets" .) (dig "webhook" "enabled" true .Values.apiserver) }}
# Tells a team what an Ingress will do when it applies one. See docs/tasks/check-an-ingress.md.
#
# Both entries name kube-apiserver's own Service, so it calls holdfast-apiserver through its aggregator.
# The call is then authenticated, and needs no caBundle.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: holdfast-ingresses
  {{- include "holdfast.labels" (list $) }}
webhooks:
# Never denies a write, because a refused protection would leave its site open.
- name: warn.retained.haproxy-haptic.org
  failurePolicy: Ignore
  timeoutSeconds: 2
  sideEffects: None
  admissionReviewVersions: [v1]
  clientConfig:
    service: {namespace: default, name: kubernetes, port: 443, path: /apis/retained.haproxy-haptic.org/v1alpha1/ingressreviews/warn}
  rules:
  - {apiGroups: [networking.k8s.io], apiVersions: [v1], resources: [ingresses], operations: [CREATE, UPDATE], scope: Namespaced}
  matchConditions:
  - name: changes-spec-or-annotations
    expression: oldObject == null || object.spec != oldObject.spec || object.metadata.?annotations.orValue({}) != oldObject.metadata.?annotations.orValue({})
  - name: is-not-for-the-gate
    expression: "!request.dryRun || request.options.?fieldManager.orValue('') != 'holdfast-check'"
# Fails closed, but gets only the dry runs that ask for it.
- name: gate.retained.haproxy-haptic.org
  failurePolicy: Fail
  timeoutSeconds: 10
  sideEffects: None
  admissionReviewVersions: [v1]
  clientConfig:
    service: {namespace: default, name: kubernetes, port: 443, path: /apis/retained.haproxy-haptic.org/v1alpha1/ingressreviews/gate}
  rules:
  - {apiGroups: [networking.k8s.io], apiVersions: [v1], resources: [ingresses], operations: [CREATE, UPDATE], scope: Namespaced}
  matchConditions:
  - name: is-dry-run
    expression: request.dryRun
  - name: asks-for-the-gate
    expression: request.options.?fieldManager.orValue('') == 'holdfast-check'
{{- end }}
