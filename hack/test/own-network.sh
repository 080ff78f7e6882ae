#!/bin/sh
# Runs a container's command in its own network namespace, which has the address $POD_IP.
# devcluster's pods share one namespace, but the Gateway API's echo server binds 0.0.0.0.
set -eu
node=10.244.0.1
link=pod${POD_IP#10.244.}

ip link delete "$link" 2>/dev/null || true # left by an earlier container with this address
ip netns add "$link"
ip link add "$link" up type veth peer name eth0 netns "$link"
# This route overrides devcluster's, which makes all pod addresses local.
ip route replace unicast "$POD_IP" dev "$link" src "$node" table local
ip -netns "$link" -batch - <<EOF
link set lo up
link set eth0 up
address add $POD_IP/32 dev eth0
route add default via $node dev eth0 onlink
EOF
exec nsenter --net="/run/netns/$link" "$@"
