# An application that accepts only TLS.
apiVersion: v1
kind: ConfigMap
metadata:
  name: ledger
  namespace: examples
data:
  haproxy.cfg: |
    global
        maxconn 100

    crt-store
        load crt /etc/tls/tls.crt key /etc/tls/tls.key

    frontend ledger
        mode http
        timeout client 30s
        bind "${POD_IP}:8006" ssl crt /etc/tls/tls.crt
        http-request return content-type text/plain lf-string "hello over TLS, from %[ssl_fc_sni]\n"
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ledger
  namespace: examples
spec:
  selector:
    matchLabels: {app: ledger}
  template:
    metadata:
      labels: {app: ledger}
    spec:
      nodeSelector:
        kubernetes.io/os: linux
      automountServiceAccountToken: false
      containers:
      - name: server
        image: haproxy:3.4
        command: [haproxy, -W, -db, -f, /etc/ledger/haproxy.cfg]
        env:
        - name: POD_IP
          valueFrom:
            fieldRef: {fieldPath: status.podIP}
        readinessProbe:
          tcpSocket: {port: 8006}
          periodSeconds: 1
        resources:
          requests: {cpu: 10m, memory: 32Mi}
        securityContext:
          runAsNonRoot: true
          runAsUser: 65532
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
        volumeMounts:
        - {name: config, mountPath: /etc/ledger}
        - {name: tls, mountPath: /etc/tls}
      volumes:
      - name: config
        configMap: {name: ledger}
      - name: tls
        secret: {secretName: ledger}
