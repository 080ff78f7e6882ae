apiVersion: v1
kind: Service
metadata:
  name: holdfast-apiserver
  namespace: holdfast-system
  labels:
    app.kubernetes.io/name: holdfast-apiserver
spec:
  selector:
    app.kubernetes.io/name: holdfast-apiserver
  ports:
  # A single replica has its own port name, so that an EndpointSlice left by two replicas is ignored.
  - name: https-single
    port: 443
    targetPort: https
