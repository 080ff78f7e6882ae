# A Gateway that admits the ListenerSets of labeled namespaces, and redirects HTTP for all of them. listener-set.yaml
# has the commands to try it.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata:
  name: shared
  namespace: examples
spec:
  gatewayClassName: holdfast
  allowedListeners:
    namespaces: {from: Selector, selector: {matchLabels: {gateway: shared}}}
  listeners:
  - name: http
    protocol: HTTP
    port: 80
    hostname: "*.teams.example"
    allowedRoutes: # for the redirect, and for cert-manager's solvers in the teams' namespaces
      namespaces: {from: All}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: to-https
  namespace: examples
spec:
  parentRefs:
  - name: shared
  rules:
  - filters:
    - type: RequestRedirect
      requestRedirect: {scheme: https, statusCode: 308}
---
apiVersion: v1
kind: Namespace
metadata:
  name: examples-team
  labels: {gateway: shared}
---
# The team borrows the sample application.
apiVersion: gateway.networking.k8s.io/v1beta1
kind: ReferenceGrant
metadata:
  name: team
  namespace: examples
spec:
  from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: examples-team}]
  to: [{group: "", kind: Service, name: hello}]
