package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/cli/source"
)

// diffExitCodes maps the result for manifests to an exit code. Keep it in sync with diffHelp.
var diffExitCodes = map[dryrun.Result]int{dryrun.NoChange: 0, dryrun.Changes: 1, dryrun.NotChecked: 2, dryrun.WouldFail: 4}

// manifestOptions holds the flags of the diff command that apply only to manifests.
type manifestOptions struct {
	base                      []string
	local                     bool
	haproxy, defaultNamespace string
}

func (m *manifestOptions) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringSliceVar(&m.base, "base", nil, "The manifests before the change. Objects that are here but not in -f count as deleted. Can be repeated.")
	flags.BoolVar(&m.local, "local", false, "Use no cluster, and compare with --base instead. -f must contain a template.")
	flags.StringVar(&m.haproxy, "haproxy", "", "Require validation with this HAProxy binary. By default, haproxy is used if it is on PATH.")
	flags.StringVar(&m.defaultNamespace, "default-namespace", "", "The namespace of manifests that have none. The default is that of -n.")
}

// validateDiffArgs rejects a mix of the command's two forms.
func validateDiffArgs(cmd *cobra.Command, args []string) error {
	reject := func(form string, names ...string) error {
		if at := slices.IndexFunc(names, cmd.Flags().Changed); at >= 0 {
			return fmt.Errorf("--%s cannot be used %s FROM and TO", names[at], form)
		}
		return nil
	}

	// With -f, a single argument is more likely a second manifest than a checkpoint in a backup.
	hasOnlyFrom := len(args) == 1 && !cmd.Flags().Changed("filename")
	switch {
	case len(args) == 2, hasOnlyFrom:
		return reject("with", "base", "local", "haproxy", "default-namespace", "output")
	case len(args) != 0 || !cmd.Flags().Changed("filename"):
		return errors.New("specify FROM and TO, or manifests with one -f for each file or directory")
	}

	if base, _ := cmd.Flags().GetStringSlice("base"); cmd.Flags().Changed("base") && len(base) == 0 {
		return errors.New("--base must not be empty")
	}
	return reject("without", "key", "site", "all-namespaces")
}

// ciCommand matches the start of the commands that CI systems accept anywhere in a line, such as ##vso[task.uploadfile].
var ciCommand = regexp.MustCompile(`##(\w*\[)`)

func withoutCICommands(text string) string { return ciCommand.ReplaceAllString(text, "#?$1") }

// run prints what the manifests would change. Their author may be untrusted, so it disables CI commands in the report.
// It does the same for errors, which contain file names.
func (m *manifestOptions) run(ctx context.Context, o *options, template string) error {
	var report strings.Builder
	if err := m.writeReport(ctx, o, template, &report); err != nil {
		return errors.New(withoutCICommands(display.Printable(err.Error())))
	}
	_, err := io.WriteString(o.Out, withoutCICommands(report.String()))
	return err
}

func (m *manifestOptions) writeReport(ctx context.Context, o *options, template string, out io.Writer) error {
	if err := o.validate(ctx); err != nil {
		return err
	}

	request, err := m.request(ctx, o, template)
	if err != nil {
		return err
	}

	ctx, stop := signalContext(ctx)
	defer stop()
	report, err := dryrun.Run(ctx, request)
	if err != nil {
		return err
	}

	*o.exitCode = diffExitCodes[report.Result]
	if o.output == "json" {
		return display.PrintJSON(out, report)
	}
	return report.Print(out)
}

func (m *manifestOptions) request(ctx context.Context, o *options, template string) (r dryrun.Request, err error) {
	if slices.Contains(o.files, manifests.StandardInput) && slices.Contains(m.base, manifests.StandardInput) {
		return r, errors.New("standard input can be read only once")
	}

	r = dryrun.Request{Namespace: *o.config.Namespace, Template: template, HAProxy: m.haproxy, Now: time.Now()}
	if path, err := exec.LookPath(cmp.Or(m.haproxy, "haproxy")); err == nil {
		r.HAProxy, _ = filepath.Abs(path) // HAProxy runs in another directory
	}

	r.Files, err = dryrun.ReadManifests(&source.Files{Paths: o.files, Stdin: o.In})
	if err != nil {
		return r, err
	}

	r.Base, err = dryrun.ReadManifests(&source.Files{Paths: m.base, Stdin: o.In})
	if err != nil {
		return r, err
	}
	if !m.local {
		r.Cluster, err = o.clusterToRead(ctx)
		if err != nil {
			return r, err
		}

		r.Namespace = r.Cluster.Namespace
	}

	r.DefaultNamespace = m.defaultNamespace
	return r, nil
}
