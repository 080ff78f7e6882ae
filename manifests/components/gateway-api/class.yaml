# The name must equal spec.ingress.gatewayAPI.class, and the last segment of controllerName.
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata:
  name: holdfast
spec:
  controllerName: github.com/holdfast-project/holdfast/holdfast
