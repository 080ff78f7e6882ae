# Serves ServedRoutes, and lets the kustomization's fleet report on all namespaces. For another fleet,
# add a second --route-fleets argument. See docs/tasks/inspect-routes.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- rbac.yaml
# Remove this line to turn off the warnings at "kubectl apply", and the gate for CI.
- webhook.yaml
patches:
- target: {kind: Deployment, name: holdfast-apiserver}
  patch: |-
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --route-fleets=FLEET_NAMESPACE}
replacements:
- source: {kind: Deployment, name: holdfast-controller, fieldPath: metadata.namespace}
  targets:
  - select: {kind: Deployment, name: holdfast-apiserver}
    fieldPaths: ["spec.template.spec.containers.0.args.[=--route-fleets=FLEET_NAMESPACE$]"]
    options: {delimiter: "=", index: 1}
