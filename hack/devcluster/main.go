// Command devcluster runs a complete Kubernetes cluster in one state directory,
// for development and integration tests. See README.md.
package main

import (
	"context"
	"os"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/cli"
	// When this binary is re-executed to start a container, the init function of package entry
	// runs the container's command, and main is never reached.
	_ "github.com/holdfast-project/holdfast/hack/devcluster/internal/process/entry"
)

func main() { os.Exit(cli.Main(context.Background(), os.Args)) }
