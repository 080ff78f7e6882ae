//go:build prebuilt

package controlplane

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/pki"
	"github.com/holdfast-project/holdfast/hack/devcluster/internal/state"
)

// enabledControllers are the same as in controllers.go, so that both builds behave alike.
var enabledControllers = []string{
	"deployment", "replicaset", "job", "ttl-after-finished", "endpointslice",
	"serviceaccount", "serviceaccount-token", "root-ca-cert-publisher", "clusterrole-aggregation",
	"disruption", "resourcequota",
	"namespace", "garbagecollector",
}

func runAPIServer(flags []string) int {
	fmt.Fprintln(os.Stderr, execPrebuilt("kube-apiserver", flags))
	return 1
}

// RunKubectl replaces this process with kubectl. It returns an exit code only if that fails.
func RunKubectl(args []string) int {
	fmt.Fprintln(os.Stderr, execPrebuilt("kubectl", args))
	return 1
}

// RunControllers replaces this process with kube-controller-manager. It returns only if that fails.
func RunControllers(_ context.Context, dir state.Dir) error {
	files := pki.FilesIn(dir.Path("pki"))
	return execPrebuilt("kube-controller-manager", []string{
		"--kubeconfig=" + files.ControllerManager,
		"--controllers=" + strings.Join(enabledControllers, ","),
		"--use-service-account-credentials",
		"--service-account-private-key-file=" + files.ServiceAccountKey,
		"--root-ca-file=" + files.ClusterCA,
		"--kube-api-qps=200",
		"--kube-api-burst=400",
		"--leader-elect=false",
		"--secure-port=0",
	})
}

// execPrebuilt replaces this process with a program in the directory of this binary.
func execPrebuilt(name string, args []string) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("locating the devcluster binary: %w", err)
	}
	path := filepath.Join(filepath.Dir(self), name)
	err = syscall.Exec(path, append([]string{name}, args...), os.Environ())
	return fmt.Errorf("running %s: %w", path, err)
}
