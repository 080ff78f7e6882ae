# For an API server that serves many namespaces.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- rbac.yaml
patches:
# The annotation restarts the server, which tries cluster-wide watches only when it starts.
- patch: |-
    apiVersion: apps/v1
    kind: Deployment
    metadata:
      name: holdfast-apiserver
      namespace: holdfast-system
    spec:
      template:
        metadata:
          annotations:
            retained.haproxy-haptic.org/cluster-wide-watches: "true"
