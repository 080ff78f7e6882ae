// Command kubectl-retained inspects and verifies the checkpoints of an HAProxy fleet, in a live
// cluster or in files. It runs as a kubectl plugin or standalone.
package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/component-base/version"
)

// exitError is the exit code for invalid usage, unreadable input, and any other error that
// prevents a result.
const exitError = 3

func main() {
	streams := genericiooptions.IOStreams{In: os.Stdin, Out: os.Stdout, ErrOut: os.Stderr}
	os.Exit(run(context.Background(), os.Args, streams))
}

// run executes the command line and returns the exit code. args[0] determines the program name in
// the usage text, and whether kubectl is requesting shell completions.
func run(ctx context.Context, args []string, streams genericiooptions.IOStreams) int {
	code := 0
	program := strings.TrimSuffix(filepath.Base(args[0]), ".exe")
	cmd := newCommand(displayName(program), streams, &code)
	rest := args[1:]
	if program == "kubectl_complete-retained" {
		// kubectl runs a binary with this name to complete a plugin's arguments.
		rest = append([]string{cobra.ShellCompRequestCmd}, rest...)
	}
	cmd.SetArgs(rest)
	cmd.SetIn(streams.In)
	cmd.SetOut(streams.Out)
	cmd.SetErr(streams.ErrOut)
	if failed, err := cmd.ExecuteContextC(ctx); err != nil {
		// There is nowhere to report a failed write to standard error.
		_, _ = fmt.Fprintf(streams.ErrOut, "error: %v\nSee '%s --help'.\n", err, failed.CommandPath())
		return exitError
	}
	return code
}

// displayName returns the name that the user types. A plugin binary is named kubectl-NAME but
// invoked as kubectl NAME.
func displayName(program string) string {
	if strings.HasPrefix(program, "kubectl-") || program == "kubectl_complete-retained" {
		return "kubectl retained"
	}
	return program
}

func newCommand(name string, streams genericiooptions.IOStreams, code *int) *cobra.Command {
	cmd := &cobra.Command{
		Use:           "kubectl-retained",
		Annotations:   map[string]string{cobra.CommandDisplayNameAnnotation: name},
		Short:         "Inspect, verify and roll back an HAProxy fleet",
		Version:       version.Get().GitVersion,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	cmd.SetUsageTemplate(strings.ReplaceAll(cmd.UsageTemplate(), ".FlagUsages", ".FlagUsagesWrapped 80"))
	addGroup := func(title string, constructors ...func(*options) *cobra.Command) {
		cmd.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, create := range constructors {
			c := create(newOptions(streams, code))
			c.Example = fmt.Sprintf(c.Example, name)
			c.GroupID = title
			cmd.AddCommand(c)
		}
	}
	addGroup("Inspect a fleet", newStatusCommand, newListCommand, newRoutesCommand, newHistoryCommand, newConfigCommand, newExpandCommand, newCheckCommand)
	addGroup("Stop or undo a change", newPauseCommand, newRollbackCommand, newResumeCommand)
	addGroup("Check a change", newDiffCommand, newPreviewCommand, newDrillCommand)
	addGroup("Audit a fleet", newVerifyCommand, newExportCommand, newReportCommand, newPublicKeyCommand)
	return cmd
}
