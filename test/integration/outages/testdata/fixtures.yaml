# Objects that all scenarios share. They are deleted when the suite ends.
apiVersion: v1
kind: Namespace
metadata:
  name: outages
---
apiVersion: v1
kind: Namespace
metadata:
  name: outages-bystander
---
apiVersion: v1
kind: Namespace
metadata:
  name: outages-tenant
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: backend
  namespace: outages
data:
  haproxy.cfg: |
    global
        nbthread 1
        maxconn 400

    defaults
        mode http
        timeout client 10s
        timeout server 10s
        timeout connect 2s

    # Each port is one endpoint. Two paths switch the HTTP resource off and on.
    frontend endpoints
        bind "${POD_IP}:20000-20499"
        http-request set-var(proc.off) bool(true) if { path /resource/off }
        http-request set-var(proc.off) bool(false) if { path /resource/on }
        # /authorize is an authentication server, except on the port that was told to admit everyone.
        http-request set-var(proc.open) url_param(port),add(0) if { path /admit-everyone }
        http-request return status 403 if { path /authorize } !{ req.hdr(Authorization) -m found } !{ dst_port,sub(proc.open) eq 0 }
        http-request return status 401 if { path /authenticate } !{ req.hdr(Authorization) -m found }
        # A slow request is a POST whose body arrives slowly.
        http-request wait-for-body time 2m if METH_POST
        http-request return status 200 content-type text/plain lf-string "%[dst_port]"

    # The HTTP resource: a map of denied paths.
    frontend resource
        bind "${POD_IP}:8000"
        tcp-request connection reject if { var(proc.off) -m bool }
        http-request return status 200 content-type text/plain string "/denied yes\n"
---
apiVersion: v1
kind: Pod
metadata:
  name: backend
  namespace: outages
spec:
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 1
  containers:
  - name: backend
    image: haproxy:3.4
    command: [haproxy, -db, -f, /etc/backend/haproxy.cfg]
    env:
    - name: POD_IP
      valueFrom:
        fieldRef:
          fieldPath: status.podIP
    readinessProbe:
      tcpSocket:
        port: 20000
      periodSeconds: 1
    volumeMounts:
    - name: config
      mountPath: /etc/backend
  volumes:
  - name: config
    configMap:
      name: backend
---
# One scenario's template watches ConfigMaps.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-outages
rules:
- apiGroups: [""]
  resources: [configmaps]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: holdfast-outages
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: holdfast-outages
subjects:
- kind: ServiceAccount
  name: holdfast-controller
  namespace: edge
---
# The tests read the views as this user.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: outages-viewer
  namespace: edge
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: retained-viewer
subjects:
- apiGroup: rbac.authorization.k8s.io
  kind: User
  name: outages-viewer
