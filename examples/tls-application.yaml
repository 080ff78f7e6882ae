# An application that terminates TLS itself, and requires a client certificate.
apiVersion: v1
kind: ConfigMap
metadata:
  name: vault
  namespace: examples
data:
  haproxy.cfg: |
    global
        maxconn 100

    crt-store
        load crt /etc/tls/vault.crt key /etc/tls/vault.key

    frontend vault
        mode http
        timeout client 30s
        bind "${POD_IP}:8005" ssl crt /etc/tls/vault.crt ca-file /etc/tls/ann.crt verify required
        http-request return content-type text/plain lf-string "hello %[ssl_c_s_dn(CN)], from the pod\n"
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: vault
  namespace: examples
spec:
  selector:
    matchLabels: {app: vault}
  template:
    metadata:
      labels: {app: vault}
    spec:
      nodeSelector:
        kubernetes.io/os: linux
      automountServiceAccountToken: false
      containers:
      - name: server
        image: haproxy:3.4
        command: [haproxy, -W, -db, -f, /etc/vault/haproxy.cfg]
        env:
        - name: POD_IP
          valueFrom:
            fieldRef: {fieldPath: status.podIP}
        readinessProbe:
          tcpSocket: {port: 8005}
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
        - {name: config, mountPath: /etc/vault}
        - {name: tls, mountPath: /etc/tls}
      volumes:
      - name: config
        configMap: {name: vault}
      - name: tls
        secret: {secretName: vault}
---
apiVersion: v1
kind: Service
metadata:
  name: vault
  namespace: examples
spec:
  selector: {app: vault}
  ports:
  - {port: 443, targetPort: 8005}
