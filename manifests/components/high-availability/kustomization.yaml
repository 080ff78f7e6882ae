# Runs two API server replicas: one is active and the other is a warm standby. When you switch
# from one replica, delete the Service's old endpoints once. See docs/tasks/install.md.
#
# To return to one replica, apply the overlay without this component, and wait for the rollout. Then delete the
# EndpointSlice holdfast-apiserver-active, the Lease and the PodDisruptionBudget holdfast-apiserver, and the Role and
# RoleBinding holdfast-apiserver:active.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- disruption-budget.yaml
- rbac.yaml
patches:
- target:
    kind: Deployment
    name: holdfast-apiserver
  patch: |-
    - op: replace
      path: /spec/replicas
      value: 2
    - op: replace
      path: /spec/strategy
      value:
        type: RollingUpdate
        rollingUpdate:
          maxUnavailable: 0
          maxSurge: 1
    - op: add
      path: /spec/template/spec/containers/0/env/-
      value:
        name: POD_NAMESPACE
        valueFrom:
          fieldRef:
            fieldPath: metadata.namespace
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --active-lease=holdfast-apiserver
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --active-service=holdfast-apiserver
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --active-namespace=$(POD_NAMESPACE)
# The Service has no selector, because the active replica writes its own address into the
# EndpointSlice.
- target:
    kind: Service
    name: holdfast-apiserver
  patch: |-
    - op: remove
      path: /spec/selector
    - op: replace
      path: /spec/ports/0/name
      value: https
