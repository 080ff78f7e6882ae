package routelist

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/views/served"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Past is what fleets served at an earlier time, according to their change logs. See served.Past for what the views lack.
type Past struct {
	Routes []*views.ServedRoute
	// Warnings say why Routes may be incomplete or wrong.
	Warnings []string
}

// ReadAt returns the routes at a time, or those of the named record. It fails unless a log has that output.
func ReadAt(ctx context.Context, logs []*changes.Log, ref string, now time.Time) (*Past, error) {
	if len(logs) == 0 {
		return nil, errNoLog
	}

	var fleets []*pastFleet
	var failures []error
	for _, l := range logs {
		f := &pastFleet{log: l}
		fleets = append(fleets, f)
		if err := f.readAt(ctx, ref, now); err != nil {
			failures = append(failures, err)
			f.warn(err.Error())
		}
	}

	if len(failures) == len(logs) {
		return nil, errors.Join(failures...)
	}
	return mergeFleets(fleets), nil
}

// ReadPeriod returns the routes of a period, each with its most open access.
func ReadPeriod(ctx context.Context, logs []*changes.Log, period changes.Period, now time.Time) (*Past, error) {
	if len(logs) == 0 {
		return nil, errNoLog
	}

	var fleets []*pastFleet
	for _, l := range logs {
		f := &pastFleet{log: l}
		fleets = append(fleets, f)
		warnings, err := l.ReadPeriod(ctx, period, now, f.add)
		if err != nil {
			return nil, err
		}

		f.warnings = slices.Concat(f.warnings, warnings, l.OutdatedProxies(period))
	}
	return mergeFleets(fleets), nil
}

var errNoLog = errors.New("there is no change log; check that -n names the fleet's namespace")

// pastFleet collects the routes of one log.
type pastFleet struct {
	log      *changes.Log
	routes   served.Past
	warnings []string
}

func (f *pastFleet) readAt(ctx context.Context, ref string, now time.Time) error {
	revision, err := changes.ReadRevision(ctx, f.log, ref, now)
	if err != nil {
		return err
	}

	instant := changes.Period{From: revision.Time, Until: revision.Time}
	f.warnings = slices.Concat(revision.Warnings, f.log.OutdatedProxies(instant))
	return f.add(revision.Content())
}

// add evaluates the next output.
func (f *pastFleet) add(content *record.Content) error {
	isOlder := content.Template == ""
	isListed, err := f.routes.Add(content.Files, !isOlder && content.Template != record.TemplateBuiltIn)
	switch {
	case err != nil:
		return err
	case !isListed:
		f.warn("routes may be missing, because a custom template lacked the maps of the built-in one")
	case isOlder:
		f.warn("records of release 0.2.0 and earlier do not say whether the template was a custom one; if it was, any route may have been public")
	}
	return nil
}

func (f *pastFleet) warn(text string) {
	if !slices.Contains(f.warnings, text) {
		f.warnings = append(f.warnings, text)
	}
}

func mergeFleets(fleets []*pastFleet) *Past {
	past := &Past{}
	byObject := source.RouteSet{}
	for _, f := range fleets {
		byObject.Add(f.log.Namespace, f.log.Template, f.routes.Entries())
		for _, warning := range f.warnings {
			past.Warnings = append(past.Warnings, fmt.Sprintf("fleet %s: %s", f.log, warning))
		}
	}

	past.Routes = byObject.Sorted()
	return past
}

// PrintPast is like Print, but its table omits the columns about which the change log says nothing.
func PrintPast(out io.Writer, all []*views.ServedRoute, format string) error {
	return printWithout(out, all, format, time.Time{}, "State", "Certificate")
}
