# Upstream's examples name these Services, but do not define them.
apiVersion: v1
kind: Pod
metadata:
  name: echo
  labels: {app: echo}
spec:
  containers:
  - name: echo
    image: echo-basic
    command: [own-network, echo-basic]
    env:
    - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
---
apiVersion: v1
kind: Service
metadata: {name: foo-svc}
spec:
  selector: {app: echo}
  ports: [{port: 8080, targetPort: 3000}]
---
apiVersion: v1
kind: Service
metadata: {name: my-service1}
spec:
  selector: {app: echo}
  ports: [{port: 8080, targetPort: 3000}]
---
apiVersion: v1
kind: Service
metadata: {name: my-service2}
spec:
  selector: {app: echo}
  ports: [{port: 8080, targetPort: 3000}]
