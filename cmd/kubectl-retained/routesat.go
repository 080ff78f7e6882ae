package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/cli/commands/routelist"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/site"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// maxClockSkew is how far --at may be ahead of the local clock, because records have the time of the cluster.
const maxClockSkew = time.Minute

func (r *routesOptions) addPastFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&r.at, "at", "", "Read from the change log, at this time or from the ChangeRecord with this name.")
	cmd.Flags().StringVar(&r.until, "until", "", "List the most open access from the time of --at until this time.")
	r.log.addFlags(cmd)
	cmd.PreRunE = rejectEmpty("at", "until", "key")
}

// runAt lists the routes of an earlier time or period.
func (r *routesOptions) runAt(cmd *cobra.Command, selector site.Selector) error {
	switch {
	case cmd.Flag("expires-within").Changed:
		return errors.New("--expires-within cannot be used with --at, because the change log has no expiry dates")
	case r.fromFiles():
		return errors.New("-f cannot be used with --at, because only the cluster has the content of the change log")
	}

	past, err := r.readPast(cmd.Context(), time.Now())
	if err != nil {
		return err
	}

	// 1. Select the views.
	isIncomplete := len(past.Warnings) > 0
	found, isNamed := site.Select(past.Routes, selector)
	if !isNamed {
		fmt.Fprintf(r.ErrOut, "None of the %d Ingresses and routes of that time has the name or host %s.\n", len(past.Routes),
			display.Printable(selector.String()))
	}
	if !isNamed && len(found) > 0 {
		fmt.Fprintln(r.ErrOut, "These were for all hosts:")
	}

	matchesNothing := !isNamed && len(found) == 0
	if matchesNothing {
		r.addResult(source.ResultUnknown)
	}
	if r.public {
		found = slices.DeleteFunc(found, func(v *views.ServedRoute) bool { return !routelist.MayBePublic(v) })
	}

	// 2. Print them.
	isTable := display.IsTable(r.output)
	switch {
	case isTable && len(found) == 0 && isIncomplete:
		_, err = fmt.Fprintln(r.Out, "The result is UNKNOWN.")
	case isTable && matchesNothing: // the message above suffices
	default:
		err = routelist.PrintPast(r.Out, found, r.output)
	}

	if isTable && selector.Host != "" {
		routelist.Explain(r.Out, found, selector.Host)
	}

	for _, warning := range past.Warnings {
		r.warnIfIncomplete(errors.New(warning))
	}
	return err
}

// readPast returns the routes that --at and --until select.
func (r *routesOptions) readPast(ctx context.Context, now time.Time) (*routelist.Past, error) {
	if changes.IsRecordName(r.at) && r.until == "" {
		return r.readRecord(ctx, now)
	}

	period, err := r.parsePeriod(now)
	if err != nil {
		return nil, err
	}

	logs, err := r.readLogsAround(ctx, period, now)
	if err != nil {
		return nil, err
	}

	if r.until == "" {
		return routelist.ReadAt(ctx, logs, r.at, now)
	}
	return routelist.ReadPeriod(ctx, logs, period, now)
}

// parsePeriod returns the times of --at and --until. Without the latter, they are equal.
func (r *routesOptions) parsePeriod(now time.Time) (period changes.Period, err error) {
	if period.From, err = changes.ParseTime(r.at, now); err != nil {
		return period, err
	}
	if period.Until, err = changes.ParseTime(cmp.Or(r.until, r.at), now); err != nil {
		return period, err
	}

	switch {
	case period.From.Sub(now) > maxClockSkew:
		return period, fmt.Errorf("--at %s is in the future", display.FormatTime(period.From))
	case period.Until.Before(period.From):
		return period, fmt.Errorf("--until %s is before --at %s; a duration counts back from now, as in --at 7d --until 6d",
			display.FormatTime(period.Until), display.FormatTime(period.From))
	}
	return period, nil
}

// readRecord returns the routes of the record that --at names.
func (r *routesOptions) readRecord(ctx context.Context, now time.Time) (*routelist.Past, error) {
	logs, err := r.readVerifiedLogs(ctx)
	if err != nil {
		return nil, err
	}

	for _, l := range logs {
		if slices.ContainsFunc(l.Records, func(named *views.ChangeRecord) bool { return named.Name == r.at }) {
			return routelist.ReadAt(ctx, []*changes.Log{l}, r.at, now)
		}
	}
	return nil, fmt.Errorf("the change log has no record %s", r.at)
}

// readVerifiedLogs reads the whole logs, and verifies them if --key is set.
func (r *routesOptions) readVerifiedLogs(ctx context.Context) ([]*changes.Log, error) {
	logs, err := r.readLogs(ctx, r.log.template, time.Time{})
	if err != nil {
		return nil, err
	}
	return logs, r.log.verify(ctx, r.options, logs...)
}

// readLogsAround reads as much of the logs as a period needs.
func (r *routesOptions) readLogsAround(ctx context.Context, period changes.Period, now time.Time) ([]*changes.Log, error) {
	if r.log.key != "" {
		return r.readVerifiedLogs(ctx)
	}
	if err := r.validate(ctx); err != nil {
		return nil, err
	}

	cluster, err := r.clusterToRead(ctx)
	if err != nil {
		return nil, err
	}

	var fleets []*views.DeploymentIntent
	current, _ := cluster.List(ctx) // a log outlives its fleet, and is readable without it
	if current != nil {
		fleets = current.Intents
	}

	logs, err := changes.ReadLogsAround(ctx, cluster, r.log.template, fleets, period, now)
	r.warnIfIncomplete(cluster.Omitted())
	return withNames(logs, current), err
}
