package record

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// RecordType is the payload type of a record.
	RecordType = "application/vnd.holdfast.changerecord.v1+json"
	// MaxPayloadBytes bounds a record, part of which comes from a controller that may be compromised.
	MaxPayloadBytes = 16 << 10
	// maxChangeBytes leaves room for the link and the reference to the content.
	maxChangeBytes = MaxPayloadBytes - 1<<10
	// maxNamePrefix leaves room for the time and the sequence number in an object name.
	maxNamePrefix = 200
)

// Chains lists the chains of a fleet's log. Each numbers its own records, and links each to the previous one by a digest.
var Chains = []views.Chain{views.ChainDeployments, views.ChainAccess, views.ChainEvents}

// Fleet identifies a log. A recreated template continues the log, but a recreated namespace does not.
type Fleet struct {
	Namespace    string
	NamespaceUID types.UID
	Template     string
}

// FleetOf returns the fleet of a record.
func FleetOf(r *views.ChangeRecord) Fleet {
	return Fleet{Namespace: r.Status.Link.Namespace, NamespaceUID: r.Status.Link.NamespaceUID, Template: r.Status.Template.Name}
}

// Reasons of the Gap records in the access chain.
const (
	// ReasonAccessNotCompared means that the leader could not compare the access of a configuration with that of the
	// previous one.
	ReasonAccessNotCompared = "AccessNotCompared"
	// ReasonWeakeningsDropped means that losses of protection exceeded a bound, or that the controller's list of them was lost.
	ReasonWeakeningsDropped = "WeakeningsDropped"
)

// ChainOf returns the chain for one of the recorder's records.
func ChainOf(c *views.Change) views.Chain {
	isAccessGap := c.Type == views.ChangeGap && (c.Reason == ReasonAccessNotCompared || c.Reason == ReasonWeakeningsDropped)
	switch {
	case c.Type == views.ChangeDeployed:
		return views.ChainDeployments
	case c.Type == views.ChangeWeakened, isAccessGap:
		return views.ChainAccess
	}
	return views.ChainEvents
}

// NextLink returns the link of the record that follows last, which is nil in an empty chain.
func NextLink(f Fleet, chain views.Chain, last *views.ChangeRecord) views.ChainLink {
	if last == nil {
		return views.ChainLink{Namespace: f.Namespace, NamespaceUID: f.NamespaceUID, Chain: chain, Sequence: 1}
	}
	link := last.Status.Link
	link.Sequence++
	link.Previous = Digest(last.Status.Envelope.Payload)
	return link
}

// Sign returns the record of a change. An oversized change loses its details, so that it cannot
// block the log.
func (s *Signer) Sign(change views.Change, link views.ChainLink) (*views.ChangeRecord, error) {
	payload, err := json.Marshal(views.ChangeRecordStatus{Change: bounded(change), Link: link})
	if err != nil {
		return nil, fmt.Errorf("encoding the record: %w", err)
	}
	return DecodeRecord(s.seal(RecordType, payload))
}

// statement encodes a change without the fields that depend on how its content was stored.
func statement(c views.Change) string {
	c.Content = nil
	c.NoContent = ""
	raw, _ := json.Marshal(&c) // no field can fail to encode
	// Marshal writes invalid UTF-8 as an escaped U+FFFD, but writes that character unescaped once the record has been
	// decoded. Use one form, so that a change equals its decoded record.
	return strings.ReplaceAll(string(raw), "\\ufffd", "\ufffd")
}

// bounded returns c, without its details if it exceeds maxChangeBytes.
func bounded(c views.Change) views.Change {
	if len(statement(c)) <= maxChangeBytes {
		return c
	}

	short := func(s string) string { return fmt.Sprintf("%.200s", s) }
	b := views.Change{
		Type: c.Type, Time: c.Time, Template: c.Template, Outcome: c.Outcome, Content: c.Content, NoContent: c.NoContent, Gap: c.Gap,
		Summary: short(c.Summary), Reason: short(c.Reason), Checksum: short(c.Checksum), Message: "the details were too large to record",
	}
	if r := c.Reported; r != nil {
		b.Reported = &views.ReportedChange{Time: r.Time, Number: r.Number, Epoch: r.Epoch, Namespace: short(r.Namespace), Incomplete: true}
	}
	return b
}

// States reports whether r is a record of the change.
func States(r *views.ChangeRecord, change views.Change) bool {
	return r.Status.Time.UnixMicro() == change.Time.UnixMicro() && statement(r.Status.Change) == statement(bounded(change))
}

// Open verifies an envelope and returns the record that it holds.
func (k Keys) Open(e views.Envelope) (*views.ChangeRecord, error) {
	if err := k.verify(e, RecordType); err != nil {
		return nil, err
	}
	return DecodeRecord(e)
}

// OpenAt is like Open, but also requires that the record was signed for the place where it was
// found. If it fails, the result is an Unverified record with the time storedAt.
func (k Keys) OpenAt(e views.Envelope, f Fleet, chain views.Chain, sequence int64, storedAt time.Time) *views.ChangeRecord {
	r, err := k.Open(e)
	status := views.ChangeRecordStatus{Link: NextLink(f, chain, nil), Envelope: e}
	switch {
	case err != nil:
		status.Problem = err.Error()
	case FleetOf(r) != f || r.Status.Link.Chain != chain:
		status.Problem = "a record of another chain is in its place"
		status.Envelope = views.Envelope{} // this fleet's viewers may not be allowed to read it
	case r.Status.Link.Sequence != sequence:
		status.Problem = fmt.Sprintf("record %d is in its place", r.Status.Link.Sequence)
	default:
		return r
	}

	status.Link.Sequence = sequence
	status.Change = views.Change{
		Type: views.ChangeUnverified, Time: metav1.NewMicroTime(storedAt), Template: views.TemplateReference{Name: f.Template},
		Summary: "the stored record failed verification",
	}
	return newView(status)
}

// DecodeRecord returns the record in an envelope without verifying it.
func DecodeRecord(e views.Envelope) (*views.ChangeRecord, error) {
	if len(e.Payload) > MaxPayloadBytes {
		return nil, fmt.Errorf("the record is larger than %d bytes", MaxPayloadBytes)
	}
	var status views.ChangeRecordStatus
	if err := json.Unmarshal(e.Payload, &status); err != nil {
		return nil, fmt.Errorf("decoding the record: %w", err)
	}
	status.Envelope = e
	return newView(status), nil
}

func newView(status views.ChangeRecordStatus) *views.ChangeRecord {
	prefix := status.Template.Name
	if len(prefix) > maxNamePrefix {
		prefix = prefix[:maxNamePrefix] + Digest([]byte(prefix))[:8]
	}

	name := fmt.Sprintf("%s-%s-%.1s%06d", prefix, status.Time.UTC().Format("20060102-150405"), status.Link.Chain, status.Link.Sequence)
	if status.Problem != "" {
		name += "-unverified" // an authentic record may have the same number
	}

	uid := uuid.NewSHA1(uuid.NameSpaceOID, append([]byte(status.Link.Namespace+"/"+name), status.Envelope.Payload...))
	return &views.ChangeRecord{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: status.Link.Namespace, Name: name, UID: types.UID(uid.String()),
			CreationTimestamp: metav1.NewTime(status.Time.Truncate(time.Second)),
		},
		Status: status,
	}
}
