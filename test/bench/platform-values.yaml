# The platform benchmark adds these values to those in docs/tasks/multiple-fleets.md, so that it fits one machine.
apiserver: {replicaCount: 1}
controller: {replicaCount: 1}
proxy: {replicaCount: 1}
ingress:
  extraContext:
    # All pods of the development cluster share one network namespace.
    listenAddresses: ["${POD_IP}"]
