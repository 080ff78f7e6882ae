package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/controlplane"
	"github.com/holdfast-project/holdfast/hack/devcluster/internal/state"
)

// exitError carries the exit code of a command that was run for the user.
type exitError int

func (e exitError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// Main runs the command line and returns the exit code. If the binary is invoked under the name
// kubectl, it behaves as kubectl.
func Main(ctx context.Context, args []string) int {
	if filepath.Base(args[0]) == "kubectl" {
		return controlplane.RunKubectl(args[1:])
	}
	root := newRoot()
	root.SetArgs(args[1:])
	err := root.ExecuteContext(ctx)
	var code exitError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &code):
		return int(code)
	default:
		fmt.Fprintf(os.Stderr, "devcluster: %v\n", err)
		return 1
	}
}

func newRoot() *cobra.Command {
	var dirName string
	root := &cobra.Command{
		Use:   "devcluster",
		Short: "Run a local Kubernetes cluster in one directory and one network namespace",
		Long: `devcluster runs etcd, kube-apiserver, kube-controller-manager and one node that
runs pods as local processes. The cluster is isolated in Linux namespaces: it
uses a single host port on 127.0.0.1 and has no outbound network access.
"devcluster down" removes all of its processes and files.`,
		Example: `  devcluster up
  eval "$(devcluster env)"
  kubectl get pods -A
  devcluster exec -- curl -s http://10.244.0.10:8080/
  devcluster down`,
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.PersistentFlags().StringVar(&dirName, "state", "", "state directory (default $"+state.EnvDir+", or a directory under /tmp that is unique to this binary)")
	dir := func() (state.Dir, error) { return state.Resolve(dirName) }
	root.AddCommand(newUp(dir), newDown(dir), newStatus(dir), newEnv(dir), newExec(dir), newKubectl(dir), newSupervise(), newComponent())
	return root
}

// resolveRunningCluster returns the state directory of a running cluster. If the cluster is
// missing or dead, the error tells the user what to do.
func resolveRunningCluster(dir func() (state.Dir, error)) (state.Dir, state.Info, error) {
	d, err := dir()
	if err != nil {
		return "", state.Info{}, err
	}
	info, err := d.Read()
	switch {
	case err == nil && d.Alive():
		return d, info, nil
	case err == nil:
		return "", state.Info{}, fmt.Errorf("the cluster in %s is dead: its supervisor (PID %d) has exited; run 'devcluster down' to clean up or 'devcluster up' to start a new cluster", d, info.PID)
	case errors.Is(err, os.ErrNotExist):
		return "", state.Info{}, fmt.Errorf("no cluster in %s; start one with: devcluster up", d)
	default:
		return "", state.Info{}, err
	}
}
