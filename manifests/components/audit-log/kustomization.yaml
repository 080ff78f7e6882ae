# The API server's own audit log, on standard output; its log is on standard error. A file
# needs a volume, and --audit-log-maxsize and --audit-log-maxbackup to bound it.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configMapGenerator:
- name: holdfast-apiserver-audit
  namespace: holdfast-system
  files: [policy.yaml]
patches:
- target: {kind: Deployment, name: holdfast-apiserver}
  patch: |-
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --audit-policy-file=/etc/holdfast/audit/policy.yaml}
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --audit-log-path=-}
    - {op: add, path: /spec/template/spec/containers/0/volumeMounts/-, value: {name: audit, mountPath: /etc/holdfast/audit, readOnly: true}}
    - {op: add, path: /spec/template/spec/volumes/-, value: {name: audit, configMap: {name: holdfast-apiserver-audit}}}
