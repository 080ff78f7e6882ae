# Serves the template's critical HTTP resource. make demo-outage stops this server to block
# rendering.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: blocklist
spec:
  replicas: 1
  # Only one pod can bind the Service's address.
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app: blocklist
  template:
    metadata:
      labels:
        app: blocklist
    spec:
      nodeSelector:
        kubernetes.io/os: linux
      automountServiceAccountToken: false
      containers:
      - name: web
        image: haproxy
        command: [haproxy, -W, -db, -f, /etc/web/haproxy.cfg]
        env:
        - name: SERVICE_IP
          value: 10.96.0.80
        readinessProbe:
          httpGet:
            host: 10.96.0.80
            port: 80
            path: /denied.txt
          periodSeconds: 1
        volumeMounts:
        - name: config
          mountPath: /etc/web
      volumes:
      - name: config
        configMap:
          name: blocklist
---
# The address is fixed because the template's URL uses it. The development cluster has no DNS.
apiVersion: v1
kind: Service
metadata:
  name: blocklist
spec:
  clusterIP: 10.96.0.80
  selector:
    app: blocklist
  ports:
  - name: http
    port: 80
