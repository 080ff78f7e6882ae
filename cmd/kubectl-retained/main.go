// Command kubectl-retained inspects and verifies the checkpoints of an HAProxy fleet, in a live
// cluster or in files. It runs as a kubectl plugin or standalone.
package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	_ "k8s.io/client-go/plugin/pkg/client/auth" // the auth providers of a kubeconfig, as in kubectl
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

// flagSections edits cobra's usage template, so that a command's own flags come first. addClusterFlags declares the
// connection flags as persistent, which is what separates them.
var flagSections = strings.NewReplacer("{{.LocalFlags.FlagUsages | trimTrailingWhitespaces}}",
	`{{.LocalNonPersistentFlags.FlagUsagesWrapped 80 | trimTrailingWhitespaces}}{{if .HasAvailablePersistentFlags}}

Connection flags, as in kubectl:
{{.PersistentFlags.FlagUsagesWrapped 80 | trimTrailingWhitespaces}}{{end}}`)

func newCommand(name string, streams genericiooptions.IOStreams, code *int) *cobra.Command {
	cmd := &cobra.Command{
		Use:           "kubectl-retained",
		Annotations:   map[string]string{cobra.CommandDisplayNameAnnotation: name},
		Short:         "Inspect, verify and roll back an HAProxy fleet",
		Version:       pluginVersion(),
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	cmd.SetUsageTemplate(flagSections.Replace(cmd.UsageTemplate()))

	streams, working := withProgress(streams)
	addGroup := func(title string, constructors ...func(*options) *cobra.Command) {
		cmd.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		for _, create := range constructors {
			o := newOptions(streams, working, code)
			c := create(o)
			c.RunE = o.showingProgress(c.RunE)
			c.Example = fmt.Sprintf(c.Example, name)
			c.GroupID = title
			cmd.AddCommand(c)
		}
	}
	addGroup("Inspect a fleet", newStatusCommand, newRoutesCommand, newHistoryCommand, newConfigCommand, newExpandCommand, newCheckCommand)
	addGroup("Stop or undo a change", newPauseCommand, newRollbackCommand, newResumeCommand)
	addGroup("Check a change", newDiffCommand, newPreviewCommand)
	addGroup("Audit a fleet", newVerifyCommand, newExportCommand, newReportCommand, newPublicKeyCommand)
	addGroup("Other commands", newVersionCommand)
	cmd.SetHelpCommandGroupID("Other commands")
	cmd.SetCompletionCommandGroupID("Other commands")
	return cmd
}

// pluginVersion returns the version that a release build links in. go install sets only the version of the module.
func pluginVersion() string {
	linked := version.Get().GitVersion
	if info, ok := readBuildInfo(); ok && strings.HasPrefix(linked, "v0.0.0-master") {
		return cmp.Or(info.Main.Version, "(devel)")
	}
	return linked
}

// readBuildInfo is replaced by tests.
var readBuildInfo = debug.ReadBuildInfo

const versionHelp = `Print the version of the plugin. It does not connect to a cluster.

Exit codes:
  0  the version was printed
  3  invalid usage`

const versionExamples = `  # Print the version
  %[1]s version`

func newVersionCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version of the plugin",
		Long:    versionHelp,
		Example: versionExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(o.Out, cmd.Root().DisplayName(), "version", cmd.Root().Version)
			return err
		},
	}
}
