# Five fleets must fit on two cores.
apiserver: {replicaCount: 1}
controller: {replicaCount: 1}
recovery: {enabled: false}
proxy: {replicaCount: 1, preStopSleepSeconds: 1}
spec:
  ingress:
    # All pods of the development cluster share one network namespace.
    listeners: {addresses: ["${POD_IP}"]}
