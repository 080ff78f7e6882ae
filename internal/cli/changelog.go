package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	kjson "sigs.k8s.io/json"

	"github.com/holdfast-project/holdfast/internal/changelog"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/rawinput"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	recordKind = "ChangeRecord"
	// recordPageSize is larger than pageSize, because records are small and numerous.
	recordPageSize = 2000
)

// ErrNoContent means that a record never had content, or that it is no longer available.
var ErrNoContent = errors.New("has no content")

// Log is the change log of one fleet. Its records are not authenticated until it is verified.
type Log struct {
	changelog.Fleet
	// Records are sorted from oldest to newest.
	Records []*views.ChangeRecord
	// source serves the content of the records. It is nil for files.
	source *Cluster
}

func (l *Log) String() string {
	return display.Printable(l.Namespace) + "/" + display.Printable(l.Template)
}

// Logs returns the log of the named template, or of all templates if the name is empty.
func (c *Cluster) Logs(ctx context.Context, template string) ([]*Log, error) {
	records, err := c.records(ctx, template)
	return logsOf(records, template, c), err
}

// Logs is like Cluster.Logs, for the ChangeRecords in files.
func (in *Input) Logs(template string) []*Log { return logsOf(in.records, template, nil) }

func (c *Cluster) records(ctx context.Context, template string) ([]*views.ChangeRecord, error) {
	options := metav1.ListOptions{Limit: recordPageSize}
	if template != "" {
		options.FieldSelector = fields.OneTermEqualSelector(views.FieldTemplateName, template).String()
	}
	records, err := selectViews[views.ChangeRecord](ctx, c, recordViews, options)
	// The log of another namespace has valid signatures too.
	return slices.DeleteFunc(records, func(r *views.ChangeRecord) bool {
		return r == nil || c.namespace != "" && r.Namespace != c.namespace
	}), err
}

// readRecord adds a ChangeRecord from a file to the input.
func (in *Input) readRecord(raw json.RawMessage, where string) error {
	if err := in.budget.Consume(len(raw)); err != nil {
		return err
	}
	record := &views.ChangeRecord{}
	repeated, err := kjson.UnmarshalStrict(raw, record, kjson.DisallowDuplicateFields)
	if err := errors.Join(append(repeated, err)...); err != nil {
		return fmt.Errorf("%s: decoding %s: %w", where, recordKind, rawinput.DecodeError(err))
	}
	if in.namespace == "" || record.Namespace == in.namespace {
		in.records = append(in.records, record)
	}
	return nil
}

// addStoredRecords adds the records from one of the log's Secrets to the input.
func (in *Input) addStoredRecords(records []*views.ChangeRecord) error {
	const emptyRecordBytes = 1 << 10
	for _, r := range records {
		if in.namespace != "" && r.Namespace != in.namespace {
			continue
		}
		if err := in.budget.Consume(emptyRecordBytes + len(r.Status.Envelope.Payload)); err != nil {
			return err
		}
		in.records = append(in.records, r)
	}
	return nil
}

// logsOf groups records by fleet. It drops identical copies, because saved logs overlap.
func logsOf(records []*views.ChangeRecord, template string, source *Cluster) []*Log {
	logs := map[changelog.Fleet]*Log{}
	for _, r := range records {
		fleet := changelog.FleetOf(r)
		if template != "" && fleet.Template != template {
			continue
		}
		if logs[fleet] == nil {
			logs[fleet] = &Log{Fleet: fleet, source: source}
		}
		logs[fleet].Records = append(logs[fleet].Records, r)
	}
	for _, l := range logs {
		slices.SortFunc(l.Records, func(a, b *views.ChangeRecord) int {
			return cmp.Or(a.Status.Time.Compare(b.Status.Time.Time), CompareLinks(a, b))
		})
		l.Records = slices.CompactFunc(l.Records, func(a, b *views.ChangeRecord) bool {
			return a.Name == b.Name && reflect.DeepEqual(a.Status, b.Status)
		})
	}
	return slices.SortedFunc(maps.Values(logs), func(a, b *Log) int {
		return cmp.Or(cmp.Compare(a.String(), b.String()), cmp.Compare(a.NamespaceUID, b.NamespaceUID))
	})
}

// CompareLinks orders records by their position in the log.
func CompareLinks(a, b *views.ChangeRecord) int {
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
	return nil, fmt.Errorf("found the change logs %v: select one namespace and template", logs)
}

// Content fetches the content of a record, and checks it against the record's digest.
func (l *Log) Content(ctx context.Context, r *views.ChangeRecord) (*changelog.Content, error) {
	missing := func(why string) error {
		return fmt.Errorf("record %s %w: %s", display.Printable(r.Name), ErrNoContent, display.Printable(why))
	}
	if r.Status.Content == nil {
		return nil, missing(cmp.Or(r.Status.NoContent, "its type is "+string(r.Status.Type)))
	}
	if l.source == nil {
		return nil, missing("content can only be read from the cluster")
	}
	raw, err := bodyOf(l.source.subresource(l.Namespace, recordViews, r.Name, "content").Do(ctx))
	switch {
	case apierrors.IsNotFound(err), apierrors.IsGone(err):
		return nil, missing(err.Error())
	case err != nil:
		return nil, withContentAdvice(err, l.Namespace)
	}
	content, err := changelog.DecodeContent(raw, r.Status.Content.Digest)
	if err != nil {
		return nil, fmt.Errorf("verifying the content of record %s: %w", display.Printable(r.Name), err)
	}
	return content, nil
}

// PublicKeys returns the keys with which the API server signs, and has signed, records and
// attestations. All fleets of an installation share them.
func (c *Cluster) PublicKeys(ctx context.Context) (keys changelog.Keys, err error) {
	// The namespace is only used for authorization, and the name is ignored.
	raw, err := bodyOf(c.subresource(cmp.Or(c.namespace, metav1.NamespaceDefault), intentViews, "any", "publickey").Do(ctx))
	if err != nil {
		return keys, fmt.Errorf("reading the public key: %w", err)
	}
	return changelog.ParseKeys(raw)
}

// RecordList returns records in a form that Files can read.
func RecordList(records []*views.ChangeRecord) *views.ChangeRecordList {
	list := &views.ChangeRecordList{Items: []views.ChangeRecord{}}
	list.SetGroupVersionKind(views.SchemeGroupVersion.WithKind(recordKind + "List"))
	for _, r := range records {
		list.Items = append(list.Items, *r)
	}
	return list
}
