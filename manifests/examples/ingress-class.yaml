# The IngressClass that the built-in template serves. Its name must match spec.ingress.class
# in ingress.yaml.
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: holdfast
  # Uncomment to also serve Ingresses that have no class, in all namespaces.
  # annotations:
  #   ingressclass.kubernetes.io/is-default-class: "true"
spec:
  controller: github.com/holdfast-project/holdfast
