// Package changes reads and verifies change logs, and describes their records and the past outputs in them.
package changes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// ErrNoContent means that a record never had content, or that it is no longer available.
var ErrNoContent = errors.New("has no content")

// Log is the change log of one fleet. Its records are not authenticated until it is verified.
//
// A log consists of several chains, such as those for deployments and for access. Each numbers and links its own records.
type Log struct {
	record.Fleet
	// Records are sorted from oldest to newest.
	Records []*views.ChangeRecord
	// Names has the checkpoints that still exist. It may be nil.
	Names CheckpointNames
	// Intended is the checksum of the output that the fleet must run now, or empty if that is not known.
	Intended string
	// cluster serves the content of the records. It is nil for files.
	cluster *source.Cluster
}

// Cluster returns the cluster from which the log was read, or nil for files.
func (l *Log) Cluster() *source.Cluster { return l.cluster }

func (l *Log) String() string {
	return display.Printable(l.Namespace) + "/" + display.Printable(l.Template)
}

// ReadLogs returns the log of the named template, or of all templates if the name is empty.
func ReadLogs(ctx context.Context, c *source.Cluster, template string) ([]*Log, error) {
	records, err := c.Records(ctx, template)
	return logsOf(records, template, c), err
}

// ReadLogsSince is like ReadLogs, but may omit the records that Print does not need for the period from since on.
// Print describes a deployment by the one before it, so the logs reach back that far.
func ReadLogsSince(ctx context.Context, c *source.Cluster, template string, since time.Time) ([]*Log, error) {
	if since.IsZero() {
		return ReadLogs(ctx, c, template)
	}

	isEarlierDeployment := func(r *views.ChangeRecord) bool {
		s := &r.Status
		return s.Type == views.ChangeDeployed && s.Time.Time.Before(since) && s.Reported != nil && s.Content != nil
	}
	isTooShort := func(l *Log) bool { return !slices.ContainsFunc(l.Records, isEarlierDeployment) }
	for _, margin := range []time.Duration{time.Hour, 24 * time.Hour, 7 * 24 * time.Hour} {
		records, err := c.RecordsSince(ctx, template, since.Add(-margin))
		logs := logsOf(records, template, c)
		if err != nil || len(logs) > 0 && !slices.ContainsFunc(logs, isTooShort) {
			return logs, err
		}
	}
	return ReadLogs(ctx, c, template)
}

// LogsIn is like ReadLogs, for the records in an input.
func LogsIn(in *source.Input, template string) []*Log { return logsOf(in.Records, template, nil) }

// logsOf groups records by fleet. It drops identical copies, because saved logs overlap.
func logsOf(records []*views.ChangeRecord, template string, cluster *source.Cluster) []*Log {
	logs := map[record.Fleet]*Log{}
	for _, r := range records {
		fleet := record.FleetOf(r)
		if template != "" && fleet.Template != template {
			continue
		}
		if logs[fleet] == nil {
			logs[fleet] = &Log{Fleet: fleet, cluster: cluster}
		}

		logs[fleet].Records = append(logs[fleet].Records, r)
	}

	for _, l := range logs {
		slices.SortFunc(l.Records, func(a, b *views.ChangeRecord) int {
			return cmp.Or(a.Status.Time.Compare(b.Status.Time.Time), compareLinks(a, b))
		})
		l.Records = slices.CompactFunc(l.Records, func(a, b *views.ChangeRecord) bool {
			return a.Name == b.Name && reflect.DeepEqual(a.Status, b.Status)
		})
	}
	return slices.SortedFunc(maps.Values(logs), func(a, b *Log) int {
		return cmp.Or(cmp.Compare(a.String(), b.String()), cmp.Compare(a.NamespaceUID, b.NamespaceUID))
	})
}

// compareLinks orders records by their position in the log.
func compareLinks(a, b *views.ChangeRecord) int {
	return cmp.Or(cmp.Compare(a.Status.Link.Chain, b.Status.Link.Chain), cmp.Compare(a.Status.Link.Sequence, b.Status.Link.Sequence))
}

// OnlyLog returns the log if there is exactly one.
func OnlyLog(logs []*Log) (*Log, error) {
	switch len(logs) {
	case 0:
		return nil, errors.New("no change records were found")
	case 1:
		return logs[0], nil
	}
	return nil, severalLogsError(logs)
}

func severalLogsError(logs []*Log) error {
	return fmt.Errorf("found the change logs %v: select one namespace and template", logs)
}

// Content fetches the content of a record, and checks it against the record's digest.
func (l *Log) Content(ctx context.Context, r *views.ChangeRecord) (*record.Content, error) {
	raw, err := l.download(ctx, r, false)
	if err != nil {
		return nil, err
	}

	content, err := record.DecodeContent(raw, r.Status.Content.Digest)
	if err != nil {
		return nil, fmt.Errorf("verifying the content of record %s: %w", display.Printable(r.Name), err)
	}
	return content, nil
}

// download fetches the encoded content of a record, or the frames of its group. It verifies neither.
func (l *Log) download(ctx context.Context, r *views.ChangeRecord, asFrames bool) ([]byte, error) {
	missing := func(why string) error {
		return fmt.Errorf("record %s %w: %s", display.Printable(r.Name), ErrNoContent, display.Printable(why))
	}
	if r.Status.Content == nil {
		return nil, missing(cmp.Or(r.Status.NoContent, "its type is "+string(r.Status.Type)))
	}
	if l.cluster == nil {
		return nil, missing("content can only be read from the cluster")
	}

	request := l.cluster.Subresource(l.Namespace, source.RecordViews, r.Name, "content")
	if asFrames {
		request.Param(record.FramesParameter, "true")
	}

	raw, err := source.BodyOf(request.Do(ctx))
	switch {
	case apierrors.IsNotFound(err), apierrors.IsGone(err):
		return nil, missing(err.Error())
	case err != nil:
		return nil, l.cluster.WithContentAdvice(err, l.Namespace)
	}
	return raw, nil
}

// RecordList returns records in a form that source.Files can read.
func RecordList(records []*views.ChangeRecord) *views.ChangeRecordList {
	list := &views.ChangeRecordList{Items: []views.ChangeRecord{}}
	list.SetGroupVersionKind(views.SchemeGroupVersion.WithKind("ChangeRecordList"))
	for _, r := range records {
		list.Items = append(list.Items, *r)
	}
	return list
}
