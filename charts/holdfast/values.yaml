# `full` installs the CRDs, the API server and a fleet that serves Ingresses. It refuses a cluster
# that has HAPTIC. `audit` installs only the API server, which reads HAPTIC's objects.
mode: full

# With `mode: audit`, the namespaces of HAPTIC's templates (default `[haptic]`). Otherwise, the
# namespaces that get a fleet (default `[edge]`). Missing fleet namespaces are created.
namespaces: null

# `standard` holds about 3,000 applications in each fleet, and `large` about 8,000. `large` also raises the memory
# requests and limits that are too low for that. Read `docs/tasks/capacity.md` before you lower it again.
capacity: standard

# Labels of the fleets' namespaces, such as the one that makes a load balancer inject a readiness gate.
# The setup Job also adds them to an existing namespace, and never removes one.
namespaceLabels: {}

# The `spec` of each fleet's HAProxyTemplateConfig, such as `{ingress: {tls: {hsts: max-age=31536000}}}`.
# `kubectl explain haproxytemplateconfig.spec.ingress` describes the settings. The chart adds the
# classes that it creates, and the pods' ports. Requires `ingress.enabled`.
spec: {}

# The namespaces whose endpoints are sent to the proxies. They must exist. It sets
# `--endpoint-namespaces` and the matching RBAC bindings. Empty means all namespaces.
endpointNamespaces: []

# Who issues the internal certificates: `issuer` (holdfast-issuer) or `cert-manager`.
certificates: issuer

setupJob:
  # Apply the CRDs, the fleets' namespaces and the templates with a Job, so that Helm never owns or
  # deletes them. If false, they are part of the chart, which only `helm template` may render.
  enabled: true
  # How long a second Job waits for the templates to become Ready, after every installation, upgrade
  # and rollback. Helm fails if a template is rejected, also without `--wait`. 0 disables that Job.
  waitSeconds: 240

# A prefix for every image repository, for example a mirror. The default is the registry to which
# the release was pushed.
imageRegistry: ""

# Labels of every pod and object, except CRDs and namespaces. They never replace a label that the
# chart or another value sets.
commonLabels: {}

logging:
  # The verbosity of all Holdfast programs, from 0 to 10.
  level: 0
  # `text` or `json`. It does not apply to HAProxy's own logs.
  format: text

global:
  # Pull secrets of all pods. They must exist in the release namespace and in every fleet namespace.
  imagePullSecrets: []

ingress:
  # With `mode: full`, install the template that serves Ingresses, its IngressClass and RBAC. If
  # false, proxies stay NotReady until you create a template named `edge`.
  enabled: true
  # The IngressClass to create for the first fleet. Each further entry of `namespaces` gets
  # `<className>-<namespace>`. To serve a class that already exists instead, set `spec.ingress.class`.
  className: holdfast
  # Further IngressClasses to create and serve, with the same suffixes. To rename the class, list the old name here.
  additionalClassNames: []
  # Make the first fleet's class the cluster's default IngressClass.
  defaultClass: false

gatewayAPI:
  # Set `spec.ingress.gatewayAPI`, and add its RBAC and GatewayClass. The Gateway API's CRDs must be
  # installed, and you must list the Gateways that share the fleet's address in `spec.ingress.gatewayAPI.gateways`.
  # The class has the name of the fleet's IngressClass, unless you set `spec.ingress.gatewayAPI.class`.
  enabled: false
  # Create the GatewayClass. If several releases share a class, only one may create it, and no two may
  # select the same Gateway.
  createClass: true

proxy:
  # `Deployment`, or `DaemonSet` for one proxy on each node that matches `nodeSelector`. A DaemonSet
  # ignores `replicaCount`, `podDisruptionBudget`, `nodeFailureTolerationSeconds` and
  # `topologySpreadConstraints`.
  kind: Deployment
  # The number of proxies in each fleet, which every upgrade and rollback restores. Set it to null if
  # you scale by hand or bring your own autoscaler.
  replicaCount: 2
  autoscaling:
    # Scale the proxies with a HorizontalPodAutoscaler instead of `replicaCount`.
    enabled: false
    # The minimum number of proxies.
    minReplicas: 2
    # The maximum number of proxies.
    maxReplicas: 10
    # The target CPU usage of the HAProxy container, relative to its request.
    targetCPUUtilizationPercentage: 80
    # The autoscaler's scaling behavior.
    behavior: {}
  service:
    # The type of the Service. Use `LoadBalancer` or `NodePort` for traffic from outside the
    # cluster.
    type: ClusterIP
    # Annotations of the Service, for example for a cloud load balancer.
    annotations: {}
    # Additional labels of the Service.
    labels: {}
    # `Local` preserves the client's address, and `Cluster` replaces it with that of a node. A plain
    # `LoadBalancer` defaults to `Local`. You must choose for a `NodePort`, for `externalIPs`, and for a
    # `LoadBalancer` with `proxyProtocol` or `trustedProxies` in `spec.ingress.listeners`.
    externalTrafficPolicy: ""
    # The load balancer implementation.
    loadBalancerClass: ""
    # CIDRs that may connect to the load balancer.
    loadBalancerSourceRanges: []
    ports:
      # The Service's port for HTTP.
      http: 80
      # The Service's port for HTTPS. Redirects from HTTP always lead to port 443.
      https: 443
    # Fixed node ports, with the keys `http` and `https`.
    nodePorts: {}
    # The address to request from the load balancer, if its implementation supports that.
    loadBalancerIP: ""
    # Addresses that you route to the nodes yourself.
    externalIPs: []
    # `SingleStack`, `PreferDualStack` or `RequireDualStack`.
    ipFamilyPolicy: ""
    # The Service's IP families, such as `[IPv6, IPv4]`. The first cannot be changed later.
    ipFamilies: []
  # Ports of the node that are forwarded to its proxy, with the keys `http` and `https`.
  hostPorts: {}
  # Use the node's network. The proxies then listen on `containerPorts` of the node, and
  # NetworkPolicies do not apply to them.
  hostNetwork: false
  # With `hostNetwork`, serve metrics on the node's address instead of 127.0.0.1. They list every
  # backend. The default is `monitoring.enabled`.
  hostNetworkMetrics: null
  containerPorts:
    # The port on which HAProxy accepts HTTP. A change interrupts traffic until the pods are replaced.
    http: 8080
    # The same for HTTPS.
    https: 8443
  # The update strategy of the Deployment or DaemonSet. By default, a new pod is Ready before an old
  # one stops. With `hostPorts` or `hostNetwork`, one old pod stops first, to free its ports.
  updateStrategy: {}
  # How long a new pod must be Ready before a rollout continues.
  minReadySeconds: 0
  podDisruptionBudget:
    # Install a PodDisruptionBudget.
    enabled: true
    # The number or percentage of pods that evictions may make unavailable.
    maxUnavailable: 1
    # If set, it is used instead of `maxUnavailable`.
    minAvailable: null
  # How long a terminating proxy keeps accepting connections, so that load balancers can remove it.
  preStopSleepSeconds: 35
  # The preStop sleep plus the time that open connections get to finish.
  terminationGracePeriodSeconds: 60
  # How long a proxy stays on a node that is unreachable. Null leaves it to
  # `tolerations` or the cluster's default.
  nodeFailureTolerationSeconds: 2
  # The image of HAProxy, which must have `/bin/sh`, and the version that is in the controller's image. Empty
  # fields follow the chart's version.
  image:
    repository: ""
    tag: ""
    digest: ""
    pullPolicy: ""
  # Resource requests and limits. The memory requests of all components fit 300 applications. For more,
  # see `docs/tasks/capacity.md`.
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 2Gi}
  # The container's security context.
  containerSecurityContext:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities: {drop: [ALL]}
  # Additional command-line arguments.
  extraArgs: []
  # Additional environment variables. An entry replaces the chart's variable of the same name.
  extraEnv: []
  # Additional volumes of the pod.
  extraVolumes: []
  # Additional volume mounts of the container.
  extraVolumeMounts: []
  # Pull secrets, in addition to `global.imagePullSecrets`.
  imagePullSecrets: []
  # The pod's security context. On OpenShift, set `runAsUser` and `fsGroup` to null.
  podSecurityContext:
    runAsNonRoot: true
    runAsUser: 65532
    fsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  # The PriorityClass of the pods.
  priorityClassName: holdfast-fleet
  # Node labels that the pods require, in addition to `kubernetes.io/os: linux`.
  nodeSelector: {}
  # Tolerations of the pods.
  tolerations: []
  # Affinity of the pods. The default prefers different zones.
  affinity:
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: topology.kubernetes.io/zone
          labelSelector:
            matchLabels: {app.kubernetes.io/name: holdfast-proxy}
  # Topology spread constraints. `labelSelector` defaults to these pods. Every node must have the
  # labels of all constraints.
  topologySpreadConstraints:
  - topologyKey: kubernetes.io/hostname
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
    matchLabelKeys: [pod-template-hash]
  # Additional labels of the pods.
  podLabels: {}
  # Annotations of the pods.
  podAnnotations: {}
  # Additional labels of the Deployment.
  deploymentLabels: {}
  # Annotations of the Deployment.
  deploymentAnnotations: {}
  agent:
    # The image of the agent and the init container. Empty fields follow the chart's version.
    image:
      repository: ""
      tag: ""
      digest: ""
      pullPolicy: ""
    # Resource requests and limits. The memory includes HAProxy's configuration files and certificates.
    resources:
      requests: {cpu: 20m, memory: 64Mi}
      limits: {memory: 512Mi}
    # The container's security context.
    containerSecurityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: {drop: [ALL]}
    # Additional command-line arguments.
    extraArgs: []
    # Additional environment variables. An entry replaces the chart's variable of the same name.
    extraEnv: []
    # Additional volume mounts of the agent and the init container.
    extraVolumeMounts: []
  auth:
    # Resource requests and limits of the container that authenticates requests. It uses the agent's image.
    resources:
      requests: {cpu: 20m, memory: 32Mi}
      limits: {memory: 512Mi}
    # The container's security context. If the pod has `runAsUser` and `fsGroup`, its user defaults to the pod's plus one, which cannot read private keys.
    containerSecurityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: {drop: [ALL]}
    # Additional environment variables, such as `SSL_CERT_FILE` for a private CA.
    extraEnv: []
    # Additional volume mounts.
    extraVolumeMounts: []

controller:
  # The number of controllers in each fleet.
  replicaCount: 2
  # The update strategy of the Deployment.
  updateStrategy: {}
  podDisruptionBudget:
    # Install a PodDisruptionBudget.
    enabled: true
    # The number or percentage of pods that evictions may make unavailable.
    maxUnavailable: 1
    # If set, it is used instead of `maxUnavailable`.
    minAvailable: null
  # The image of the controller. Empty fields follow the chart's version.
  image:
    repository: ""
    tag: ""
    digest: ""
    pullPolicy: ""
  # Resource requests and limits. `GOMEMLIMIT` follows the memory limit.
  resources:
    requests: {cpu: 100m, memory: 208Mi}
    limits: {memory: 1Gi}
  # The container's security context.
  containerSecurityContext:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities: {drop: [ALL]}
  # Additional command-line arguments. For example, `--allow-unsafe-directives`.
  extraArgs: []
  # Additional environment variables. An entry replaces the chart's variable of the same name.
  extraEnv: []
  # Additional volumes of the pod.
  extraVolumes: []
  # Additional volume mounts of the container.
  extraVolumeMounts: []
  # Pull secrets, in addition to `global.imagePullSecrets`.
  imagePullSecrets: []
  # The pod's security context. On OpenShift, set `runAsUser` and `fsGroup` to null.
  podSecurityContext:
    runAsNonRoot: true
    runAsUser: 65532
    fsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  # The PriorityClass of the pods.
  priorityClassName: holdfast-fleet
  # Node labels that the pods require, in addition to `kubernetes.io/os: linux`.
  nodeSelector: {}
  # Tolerations of the pods.
  tolerations: []
  # Affinity of the pods. The default prefers different zones.
  affinity:
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: topology.kubernetes.io/zone
          labelSelector:
            matchLabels: {app.kubernetes.io/name: holdfast-controller}
  # Topology spread constraints. `labelSelector` defaults to these pods. Every node must have the
  # labels of all constraints.
  topologySpreadConstraints:
  - topologyKey: kubernetes.io/hostname
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
    matchLabelKeys: [pod-template-hash]
  # Additional labels of the pods.
  podLabels: {}
  # Annotations of the pods.
  podAnnotations: {}
  # Additional labels of the Deployment.
  deploymentLabels: {}
  # Annotations of the Deployment.
  deploymentAnnotations: {}

recovery:
  # Run a recovery controller in each fleet. It sends endpoints and starts new proxies while no
  # controller runs. Its image, arguments and other pod settings are those of `controller`.
  enabled: true
  # Resource requests and limits. The limit must cover a checkpoint and its `haproxy -c`.
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 1Gi}
  # Affinity of the pod. The default is `controller.affinity`.
  affinity: null

apiserver:
  # Install the API server and everything else that exists once per cluster. Set it to false to add
  # a fleet to an existing installation.
  enabled: true
  # The namespace of the existing API server, if `apiserver.enabled` is false.
  existingNamespace: holdfast-system
  # Additional namespaces to serve: those of the releases that set `apiserver.enabled` to false.
  extraNamespaces: []
  # One replica is active and the others are standbys. The default is 2, or 1 with `mode: audit`.
  replicaCount: null
  # The port that the control plane connects to. Most firewalls allow the default, because it is the
  # kubelet's port.
  containerPort: 10250
  # Use the node's network, for a control plane that cannot reach pod addresses. Requires another
  # `containerPort`.
  hostNetwork: false
  # Allow the API server to read Secrets in the served namespaces. If false, certificates and the
  # checkpoints that contain them are reported as Unknown.
  secretAccess: true
  # Allow the API server to read the stored objects, Leases, pods and events of all namespaces, so that it
  # needs only one watch per kind. This does not include Secrets.
  clusterWideWatches: false
  # Write the API server's audit log to its standard output. It does not record reads of the stored
  # objects. See `docs/tasks/audit-a-fleet.md`.
  auditLog: false
  changeLog:
    # Record what was deployed and tampered with. See `docs/tasks/manage-the-change-log.md`.
    enabled: true
    # The namespace of the log and its signing key. Use it for nothing else. It outlives the release.
    namespace: holdfast-log
  servedRoutes:
    # With `mode: full`, serve a ServedRoute for each Ingress and each route of the Gateway API. See `docs/tasks/inspect-routes.md`.
    enabled: true
    # Allow the API server to read all Ingresses, and with `gatewayAPI.enabled` all Gateways, ListenerSets and routes.
    # If false, it cannot tell whether an edit is pending.
    watchRoutes: true
    # Maps a fleet's namespace to the namespaces on which it may report, or to `["*"]` for all. By
    # default, the fleets of this release report on all, and those of `extraNamespaces` on none.
    fleets: {}
  webhook:
    # Warn about mistakes when an Ingress is applied, and offer a gate for CI. It never denies a real write, and needs
    # ServedRoutes. If false, the gate passes everything. See `docs/tasks/check-an-ingress.md`.
    enabled: true
  # The image of the API server. Empty fields follow the chart's version.
  image:
    repository: ""
    tag: ""
    digest: ""
    pullPolicy: ""
  # Resource requests and limits. `GOMEMLIMIT` follows the memory limit.
  resources:
    requests: {cpu: 50m, memory: 96Mi}
    limits: {memory: 512Mi}
  # The container's security context.
  containerSecurityContext:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities: {drop: [ALL]}
  # Additional command-line arguments.
  extraArgs: []
  # Additional environment variables. An entry replaces the chart's variable of the same name.
  extraEnv: []
  # Additional volumes of the pod.
  extraVolumes: []
  # Additional volume mounts of the container.
  extraVolumeMounts: []
  # Pull secrets, in addition to `global.imagePullSecrets`.
  imagePullSecrets: []
  # The pod's security context. On OpenShift, set `runAsUser` and `fsGroup` to null.
  podSecurityContext:
    runAsNonRoot: true
    runAsUser: 65532
    fsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  # The PriorityClass of the pods.
  priorityClassName: holdfast-apiserver
  # Node labels that the pods require, in addition to `kubernetes.io/os: linux`.
  nodeSelector: {}
  # Tolerations of the pods.
  tolerations: []
  # Affinity of the pods. The default prefers different zones.
  affinity:
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: topology.kubernetes.io/zone
          labelSelector:
            matchLabels: {app.kubernetes.io/name: holdfast-apiserver}
  # Topology spread constraints. `labelSelector` defaults to these pods. Every node must have the
  # labels of all constraints.
  topologySpreadConstraints:
  - topologyKey: kubernetes.io/hostname
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
    matchLabelKeys: [pod-template-hash]
  # Additional labels of the pods.
  podLabels: {}
  # Annotations of the pods.
  podAnnotations: {}
  # Additional labels of the Deployment.
  deploymentLabels: {}
  # Annotations of the Deployment.
  deploymentAnnotations: {}

issuer:
  # The image of the issuers and of the chart's Jobs. Empty fields follow the chart's version.
  image:
    repository: ""
    tag: ""
    digest: ""
    pullPolicy: ""
  # Resource requests and limits.
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 128Mi}
  # The container's security context.
  containerSecurityContext:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities: {drop: [ALL]}
  # Additional command-line arguments.
  extraArgs: []
  # Additional environment variables. An entry replaces the chart's variable of the same name.
  extraEnv: []
  # Additional volumes of the issuers. The Jobs do not get them.
  extraVolumes: []
  # Additional volume mounts of the container.
  extraVolumeMounts: []
  # Pull secrets, in addition to `global.imagePullSecrets`.
  imagePullSecrets: []
  # The pod's security context. On OpenShift, set `runAsUser` to null.
  podSecurityContext:
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile: {type: RuntimeDefault}
  # The PriorityClass of the pods.
  priorityClassName: ""
  # Node labels that the pods require, in addition to `kubernetes.io/os: linux`.
  nodeSelector: {}
  # Tolerations of the pods.
  tolerations: []
  # Affinity of the pods.
  affinity: {}
  # Topology spread constraints. `labelSelector` defaults to these pods. Every node must have the
  # labels of all constraints.
  topologySpreadConstraints: []
  # Additional labels of the pods.
  podLabels: {}
  # Annotations of the pods.
  podAnnotations: {}
  # Additional labels of the Deployment.
  deploymentLabels: {}
  # Annotations of the Deployment.
  deploymentAnnotations: {}

networkPolicy:
  # Install NetworkPolicies. By default, `mode: full` has them for all pods, and `mode: audit` only
  # for the issuer.
  enabled: null
  # The peers that may read the proxies' metrics, which name the tenants. Null or an empty list allows
  # none. With `monitoring.enabled`, you must set a list.
  metricsFrom: null
  # The peers that may connect to the proxies' HTTP and HTTPS ports. An empty list allows all.
  # Required with `spec.ingress.listeners.proxyProtocol`.
  trafficFrom: []
  # The API server's egress rules. The default allows DNS and kube-apiserver's common ports. While you keep
  # that rule, Helm adds the port of this cluster's kube-apiserver, which `helm template` and Argo CD cannot see.
  apiserverEgress:
  - ports: [{port: 443}, {port: 2040}, {port: 6443}, {port: 8443}, {port: 16443}]
  - ports: [{port: 53, protocol: UDP}, {port: 53}]

monitoring:
  # Install PodMonitors and alert rules for the Prometheus operator, and a Grafana dashboard. They
  # cover all fleets, so they are installed with the API server.
  enabled: false
  # Labels of the PodMonitors and the PrometheusRule, for example `release: kube-prometheus-stack`.
  additionalLabels: {}
  # Labels by which Grafana's sidecar finds the dashboard.
  dashboardLabels:
    grafana_dashboard: "1"
