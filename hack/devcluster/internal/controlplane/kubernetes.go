package controlplane

import (
	"fmt"
	"os"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/netns"
	"github.com/holdfast-project/holdfast/hack/devcluster/internal/pki"
	"github.com/holdfast-project/holdfast/hack/devcluster/internal/state"
)

// RunAPIServer runs kube-apiserver and returns its exit code.
func RunAPIServer(dir state.Dir) int {
	audit, err := auditFlags(dir)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return runAPIServer(append(apiServerFlags(pki.FilesIn(dir.Path("pki"))), audit...))
}

// apiServerFlags binds kube-apiserver to a single address. All pods share its network namespace,
// so a wildcard bind would make port 443 unavailable to them.
func apiServerFlags(files pki.Files) []string {
	return []string{
		"--bind-address=" + netns.APIServerIP,
		"--advertise-address=" + netns.APIServerIP,
		"--secure-port=443",
		"--service-cluster-ip-range=" + netns.ServiceCIDR,
		"--etcd-servers=" + etcdClientURL,
		"--etcd-cafile=" + files.EtcdCA,
		"--etcd-certfile=" + files.EtcdClient.CertFile,
		"--etcd-keyfile=" + files.EtcdClient.KeyFile,
		"--client-ca-file=" + files.ClusterCA,
		"--tls-cert-file=" + files.APIServer.CertFile,
		"--tls-private-key-file=" + files.APIServer.KeyFile,
		"--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file=" + files.ServiceAccountPublic,
		"--service-account-signing-key-file=" + files.ServiceAccountKey,
		"--authorization-mode=Node,RBAC",
		"--enable-admission-plugins=NodeRestriction",
		"--allow-privileged=true",
		"--requestheader-client-ca-file=" + files.FrontProxyCA,
		"--requestheader-allowed-names=" + pki.FrontProxyName,
		"--requestheader-username-headers=X-Remote-User",
		"--requestheader-uid-headers=X-Remote-Uid",
		"--requestheader-group-headers=X-Remote-Group",
		"--requestheader-extra-headers-prefix=X-Remote-Extra-",
		"--proxy-client-cert-file=" + files.FrontProxy.CertFile,
		"--proxy-client-key-file=" + files.FrontProxy.KeyFile,
		"--enable-aggregator-routing=true",
		"--kubelet-certificate-authority=" + files.ClusterCA,
		"--kubelet-client-certificate=" + files.KubeletClient.CertFile,
		"--kubelet-client-key=" + files.KubeletClient.KeyFile,
		"--kubelet-preferred-address-types=InternalIP",
	}
}
