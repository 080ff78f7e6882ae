# The application that Flagger rolls out. Its responses name its version and its pod.
apiVersion: v1
kind: ConfigMap
metadata: {name: store}
data:
  haproxy.cfg: |
    frontend page
        mode http
        timeout client 1m
        bind "${POD_IP}:8000"
        http-request return status "${STATUS}" content-type text/plain string store hdr version "${VERSION}" hdr pod "${POD_NAME}"
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: store}
spec:
  selector:
    matchLabels: {app: store}
  template:
    metadata:
      labels: {app: store}
    spec:
      containers:
      - name: web
        image: haproxy
        command: [haproxy, -W, -db, -f, /etc/web/haproxy.cfg]
        env:
        - {name: VERSION, value: v1}
        - {name: STATUS, value: "200"}
        - name: POD_NAME
          valueFrom:
            fieldRef: {fieldPath: metadata.name}
        - name: POD_IP
          valueFrom:
            fieldRef: {fieldPath: status.podIP}
        readinessProbe:
          tcpSocket: {port: 8000}
          periodSeconds: 1
        lifecycle:
          preStop:
            sleep: {seconds: 5}
        volumeMounts:
        - {name: config, mountPath: /etc/web}
      volumes:
      - name: config
        configMap: {name: store}
---
apiVersion: v1
kind: Service
metadata: {name: store}
spec:
  selector: {app: store}
  ports:
  - {name: http, port: 80, targetPort: 8000}
