apiserver: {replicaCount: 1}
controller: {replicaCount: 1}
proxy: {replicaCount: 1, preStopSleepSeconds: 1}
spec:
  ingress:
    listeners: {addresses: ["${POD_IP}"]}
    requestRules: http-request deny if { path_beg /private }
