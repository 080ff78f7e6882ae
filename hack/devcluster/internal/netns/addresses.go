package netns

// The cluster's addresses exist only in its network namespace, so they cannot conflict with the
// host or with another cluster.
const (
	// PodCIDR contains the addresses of the node and of all pods.
	PodCIDR = "10.244.0.0/16"
	// ServiceCIDR contains the cluster IPs of Services.
	ServiceCIDR = "10.96.0.0/16"
	// NodeIP is the node's address, on which the kubelet API is served.
	NodeIP = "10.244.0.1"
	// APIServerIP is the cluster IP of the "kubernetes" Service. kube-apiserver listens on it
	// directly.
	APIServerIP = "10.96.0.1"
	// APIServerAddress is the host and port of kube-apiserver inside the cluster.
	APIServerAddress = APIServerIP + ":443"
)
