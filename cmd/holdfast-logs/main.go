// Command holdfast-logs runs HAProxy in a proxy pod, and copies its logs to the container's output and to the agent.
package main

import (
	"os"

	"github.com/holdfast-project/holdfast/internal/proxy/logrelay"
)

func main() { os.Exit(logrelay.Main(os.Args)) }
