//go:build !prebuilt

package controlplane

import (
	"os"

	"k8s.io/component-base/cli"
	kubectl "k8s.io/kubectl/pkg/cmd"
	apiserver "k8s.io/kubernetes/cmd/kube-apiserver/app"

	_ "github.com/holdfast-project/holdfast/hack/devcluster/internal/untranslated"
)

func runAPIServer(flags []string) int {
	cmd := apiserver.NewAPIServerCommand()
	cmd.SetArgs(flags)
	return cli.Run(cmd)
}

// RunKubectl runs kubectl with args and returns its exit code. It overwrites os.Args.
func RunKubectl(args []string) int {
	// kubectl looks for plugins and its own name in os.Args.
	os.Args = append([]string{"kubectl"}, args...)
	return cli.Run(kubectl.NewDefaultKubectlCommand())
}
