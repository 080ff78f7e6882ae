# The platform benchmark adds these values to those in docs/tasks/capacity.md#add-fleets, so that it fits one machine.
apiserver: {replicaCount: 1}
controller: {replicaCount: 1}
proxy: {replicaCount: 1}
spec:
  ingress:
    # All pods of the development cluster share one network namespace.
    listeners: {addresses: ["${POD_IP}"]}
