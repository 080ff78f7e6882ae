# Pulls all images with the Secret holdfast-registry, which must exist in the namespace of each pod.
#
# Audit mode needs it only in holdfast-system. Keep its credentials valid, or a replacement pod on a new node cannot
# start.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target:
    kind: Deployment
  patch: |-
    - op: add
      path: /spec/template/spec/imagePullSecrets
      value: [{name: holdfast-registry}]
