# One pod stands in for four applications. It uses HAProxy as a small web server, because the demo cannot run
# container images.
#
#   hello     responds with its version, the path that it received, and the header X-User
#   hello-v2  is the next version of hello
#   login     accepts the cookie session=valid as the user ann, and otherwise responds with 401
#   greeter   speaks only HTTP/2, and ends every gRPC call with the status OK
apiVersion: v1
kind: Namespace
metadata:
  name: examples
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: applications
  namespace: examples
data:
  haproxy.cfg: |
    global
        maxconn 100

    defaults
        mode http
        timeout client 30s

    frontend hello
        bind "${POD_IP}:8001"
        http-request return content-type text/plain lf-string "hello %[req.hdr(X-User)], from v1 at %[pathq]\n" if { req.hdr(X-User) -m found }
        http-request return content-type text/plain lf-string "hello from v1 at %[pathq]\n"

    frontend hello-v2
        bind "${POD_IP}:8002"
        http-request return content-type text/plain lf-string "hello from v2 at %[pathq]\n"

    frontend login
        bind "${POD_IP}:8003"
        http-request return content-type text/plain string ok hdr X-User ann if { req.cook(session) -m str valid }
        http-request return status 401

    frontend greeter
        bind "${POD_IP}:8004" proto h2
        option http-buffer-request
        http-request return status 200
        http-after-response set-header content-type application/grpc
        http-after-response set-header grpc-status 0
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: applications
  namespace: examples
spec:
  selector:
    matchLabels: {app: examples}
  template:
    metadata:
      labels: {app: examples}
    spec:
      nodeSelector:
        kubernetes.io/os: linux
      automountServiceAccountToken: false
      containers:
      - name: server
        image: haproxy:3.4
        command: [haproxy, -W, -db, -f, /etc/applications/haproxy.cfg]
        env:
        - name: POD_IP
          valueFrom:
            fieldRef: {fieldPath: status.podIP}
        readinessProbe:
          tcpSocket: {port: 8001}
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
        - {name: config, mountPath: /etc/applications}
      volumes:
      - name: config
        configMap: {name: applications}
---
apiVersion: v1
kind: Service
metadata:
  name: hello
  namespace: examples
spec:
  selector: {app: examples}
  ports:
  - {port: 80, targetPort: 8001}
---
apiVersion: v1
kind: Service
metadata:
  name: hello-v2
  namespace: examples
spec:
  selector: {app: examples}
  ports:
  - {port: 80, targetPort: 8002}
---
apiVersion: v1
kind: Service
metadata:
  name: login
  namespace: examples
spec:
  selector: {app: examples}
  ports:
  - {port: 80, targetPort: 8003}
---
apiVersion: v1
kind: Service
metadata:
  name: greeter
  namespace: examples
spec:
  selector: {app: examples}
  ports:
  - {port: 80, targetPort: 8004}
