# The test replaces the words in upper case. The field retry is standard since v1.7.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {namespace: examples, name: SITE}
spec:
  parentRefs: [{name: GATEWAY}]
  hostnames: [SITE.example]
  rules:
  - retry: {attempts: 2}
    backendRefs: [{name: hello, port: 80}]
