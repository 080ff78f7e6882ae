package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/cli/source"
)

const timeHelp = `A time is written as 2026-03-01T12:00:00Z, as a duration such as 90m or 7d, as
now, or as a time in the last day: 14:02 is local time, and 14:02Z is UTC.`

// readLogs returns the change log of a template, or of all templates if the name is empty. Unless since is zero,
// older records may be missing.
func (o *options) readLogs(ctx context.Context, template string, since time.Time) ([]*changes.Log, error) {
	if err := o.validate(ctx); err != nil {
		return nil, err
	}
	if o.fromFiles() {
		input, err := o.readInput(ctx)
		if err != nil {
			return nil, err
		}

		checkpoints, _ := source.Verify(input)
		return withNames(changes.LogsIn(input, template), checkpoints), nil
	}

	cluster, err := o.clusterToRead(ctx)
	if err != nil {
		return nil, err
	}

	logs, err := changes.ReadLogsSince(ctx, cluster, template, since)
	o.warnIfIncomplete(cluster.Omitted())
	if err != nil {
		return nil, err
	}

	checkpoints, _ := cluster.List(ctx)
	return withNames(logs, checkpoints), nil
}

// withNames gives each log the names of its checkpoints. The report is nil if they could not be read, and the logs then show checksums.
func withNames(logs []*changes.Log, report *source.Report) []*changes.Log {
	if report == nil {
		return logs
	}
	for _, l := range logs {
		l.Names = changes.NamesOf(report, l.Namespace, l.Template)
		l.Intended = changes.IntendedChecksum(report, l.Namespace, l.Template)
	}
	return logs
}

// readKeys returns the public keys in a file, or those of the cluster if the name is empty.
func (o *options) readKeys(ctx context.Context, file string) (keys record.Keys, err error) {
	if err := o.validate(ctx); err != nil {
		return keys, err
	}
	if file == "" {
		cluster, err := o.clusterToRead(ctx)
		if err != nil {
			return keys, err
		}
		return cluster.PublicKeys(ctx)
	}

	raw, err := os.ReadFile(file)
	if err == nil {
		raw, err = io.ReadAll(manifests.Text(bytes.NewReader(raw)))
	}
	if err != nil {
		return keys, err
	}
	return record.ParseKeys(raw)
}

// changeLogFlags holds the flags of the commands that read content from the change log.
type changeLogFlags struct{ template, key string }

func (r *changeLogFlags) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&r.template, "template", "", "Name of the template, if the namespace has several.")
	cmd.Flags().StringVar(&r.key, "key", "", "Verify the change log with the public key in this file first.")
	cmd.PreRunE = rejectEmpty("key")
}

// isSet reports whether --template or --key has a value.
func (r *changeLogFlags) isSet() bool { return r.template != "" || r.key != "" }

// verify checks whole logs with the key of --key, if that is set.
func (r *changeLogFlags) verify(ctx context.Context, o *options, logs ...*changes.Log) error {
	if r.key == "" {
		return nil
	}

	keys, err := o.readKeys(ctx, r.key)
	if err != nil {
		return err
	}

	for _, log := range logs {
		if len(record.Verify(keys, log.Records, nil).Problems) > 0 {
			return fmt.Errorf("the change log of %s failed verification; run history --verify for details", log)
		}
	}
	return nil
}

// read returns the revision for each time or record name, and names its record on standard error.
func (r *changeLogFlags) read(ctx context.Context, o *options, refs ...string) ([]*changes.PastOutput, error) {
	now := time.Now()
	logs, err := o.readLogs(ctx, r.template, time.Time{})
	if err != nil {
		return nil, err
	}

	log, err := changes.OnlyLog(logs)
	if err != nil {
		return nil, err
	}
	if err := r.verify(ctx, o, log); err != nil {
		return nil, err
	}

	var revisions []*changes.PastOutput
	for _, ref := range refs {
		revision, err := changes.ReadRevision(ctx, log, ref, now)
		if err != nil {
			return nil, err
		}

		fmt.Fprintf(o.ErrOut, "Using %s\n", revision)
		for _, warning := range revision.Warnings {
			fmt.Fprintf(o.ErrOut, "Warning: %s\n", warning)
		}

		revisions = append(revisions, revision)
	}
	return revisions, nil
}

const publicKeyHelp = `Print the public key that verifies change records and exports, in PEM format.
After a rotation, the current key is followed by the earlier ones. Keep the key
outside the cluster, and pass it to other commands with --key. Requires the
retained-viewer role.

Exit codes:
  0  the key was printed
  3  invalid usage, or the key cannot be read`

const publicKeyExamples = `  # Save the key for later audits
  %[1]s public-key -n edge > holdfast.pub`

func newPublicKeyCommand(o *options) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "public-key",
		Short:   "Print the key that verifies change records and exports",
		Long:    publicKeyHelp,
		Example: publicKeyExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			keys, err := o.readKeys(cmd.Context(), "")
			if err != nil {
				return err
			}

			_, err = o.Out.Write(keys.PEM())
			return err
		},
	}
	o.addClusterFlags(cmd)
	return cmd
}
