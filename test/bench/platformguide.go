package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/test/docs"
)

const platformGuideFile = "docs/tasks/capacity.md"

// platformGuide has the values and the commands that the platform benchmark takes from its task page.
type platformGuide struct {
	values string
	// fleets has the namespaces that the values list.
	fleets []string
	// startMove and finishMove are the shell commands before and after the change of the DNS record.
	startMove, finishMove string
}

// fleetValues captures the first YAML block below the heading "Add fleets".
var fleetValues = regexp.MustCompile("(?s)# Add fleets\n.*?```yaml\n(.*?)```")

// guideScript joins the commands under one heading of the guide.
func guideScript(commands []docs.Command, heading string) string {
	isWanted := docs.UnderHeading(filepath.Base(platformGuideFile), heading)
	var script strings.Builder
	for _, command := range commands {
		if isWanted(command) {
			script.WriteString(command.Text + "\n")
		}
	}
	return script.String()
}

// readPlatformGuide reads the guide of the repository at root.
func readPlatformGuide(root string) (platformGuide, error) {
	path := filepath.Join(root, platformGuideFile)
	page, err := os.ReadFile(path)
	if err != nil {
		return platformGuide{}, err
	}
	commands, err := docs.Commands(root)
	if err != nil {
		return platformGuide{}, err
	}

	guide := platformGuide{
		startMove:  guideScript(commands, "Serve it from both fleets"),
		finishMove: guideScript(commands, "Remove it from the old fleet"),
	}
	if match := fleetValues.FindSubmatch(page); match != nil {
		guide.values = string(match[1])
	}

	var values struct {
		Namespaces []string `json:"namespaces"`
	}
	if err := yaml.Unmarshal([]byte(guide.values), &values); err != nil {
		return platformGuide{}, fmt.Errorf("decoding the values in %s: %w", path, err)
	}
	guide.fleets = values.Namespaces
	if len(guide.fleets) != platformFleets || guide.startMove == "" || guide.finishMove == "" {
		return platformGuide{}, fmt.Errorf("%s must have values for %d fleets, and both steps of a move", path, platformFleets)
	}
	return guide, nil
}

// applyValues installs or upgrades the chart with the values.
func applyValues(ctx context.Context, values string) error {
	helm := exec.CommandContext(ctx, "helm", "upgrade", "--install", "holdfast", "charts/holdfast", "--namespace", systemNamespace,
		"--create-namespace", "--values=-", "--values=test/bench/platform-values.yaml", "--wait")
	helm.Stdin = strings.NewReader(values)
	if output, err := helm.CombinedOutput(); err != nil {
		return fmt.Errorf("running helm: %w: %s", err, output)
	}
	return nil
}

// runMoveStep runs the commands of one step with the variables that the page tells the reader to set.
func runMoveStep(ctx context.Context, commands string, app ordinaryApp, class string) error {
	shell := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", commands)
	shell.Env = append(os.Environ(), "NAMESPACE="+app.namespace(), "NAME="+app.name(), "CLASS="+class)
	shell.Stdout = os.Stdout
	shell.Stderr = os.Stderr
	if err := shell.Run(); err != nil {
		return fmt.Errorf("running the commands of %s: %w", platformGuideFile, err)
	}
	return nil
}
