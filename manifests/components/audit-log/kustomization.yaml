# Writes the API server's audit log to standard output. Its ordinary log goes to standard error.
# To write a file instead, add a volume and set --audit-log-maxsize and --audit-log-maxbackup.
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
