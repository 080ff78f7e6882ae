package store

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// A segment is closed when it reaches one of these bounds. They limit what an append rewrites, and
// what is pruned at once. They are part of the stored format: writers that disagree about whether a
// segment is closed could fork the chain.
const (
	segmentRecords = 50
	segmentBytes   = 128 << 10
	segmentPeriod  = 24 * time.Hour
)

// chainID identifies one of a fleet's chains: a sequence of records, each of which has the digest of the previous one.
type chainID struct {
	fleet record.Fleet
	name  views.Chain
}

func (id chainID) segmentName(first int64) string {
	fleet := record.Digest([]byte(id.fleet.Namespace + "/" + string(id.fleet.NamespaceUID) + "/" + id.fleet.Template))
	return fmt.Sprintf("%s-%.20s-%s-%010d", partRecords, fleet, id.name, first)
}

// parseSegment returns the chain and first sequence number of a Secret, if its metadata is consistent.
func parseSegment(m *metav1.ObjectMeta) (id chainID, first int64, ok bool) {
	words := strings.Split(m.Name, "-") // records-FLEET-CHAIN-FIRST, see segmentName
	if len(words) != 4 {
		return chainID{}, 0, false
	}

	id.fleet = record.Fleet{
		Namespace:    m.Labels[labelNamespace],
		NamespaceUID: types.UID(m.Annotations[annotationNamespaceUID]),
		Template:     m.Annotations[annotationTemplate],
	}
	id.name = views.Chain(words[2])
	first, err := strconv.ParseInt(words[3], 10, 64)
	return id, first, err == nil && first > 0 && slices.Contains(record.Chains, id.name) && id.segmentName(first) == m.Name
}

// segment holds the consecutive records of one Secret. A stored segment has at least one record, and
// is not modified.
type segment struct {
	version secretVersion
	first   int64
	records []*views.ChangeRecord
}

// storedRecord is one line of a segment. It differs from an envelope in that the payload is not in
// base64, which would compress badly.
type storedRecord struct {
	Payload json.RawMessage `json:"payload"`
	views.Signature
}

func appendLine(text []byte, e views.Envelope) []byte {
	signature := e.Signatures[0]
	return fmt.Appendf(text, `{"payload":%s,"keyid":"%s","sig":"%s"}`+"\n", e.Payload, signature.Keyid,
		base64.StdEncoding.EncodeToString(signature.Sig))
}

// parseLine accepts only what appendLine writes, without the newline.
func parseLine(line []byte) (views.Envelope, bool) {
	var stored storedRecord
	err := json.Unmarshal(line, &stored)
	e := views.Envelope{PayloadType: record.RecordType, Payload: stored.Payload, Signatures: []views.Signature{stored.Signature}}
	if err != nil || string(appendLine(nil, e)) != string(line)+"\n" {
		return views.Envelope{}, false
	}
	return e, true
}

// decodeSegment never fails. Anything that does not verify becomes an Unverified record.
func decodeSegment(secret *corev1.Secret, id chainID, first int64, keys record.Keys) *segment {
	s := &segment{version: versionOf(secret), first: first}
	text, _ := record.Unpack(secret.Data[partRecords], 2*segmentBytes) // after an error, text is empty and yields one Unverified record
	for i, line := range bytes.SplitN(bytes.TrimSuffix(text, []byte("\n")), []byte("\n"), segmentRecords+1) {
		envelope, readable := parseLine(line)
		r := keys.OpenAt(envelope, id.fleet, id.name, first+int64(i), secret.CreationTimestamp.Time)
		if !readable {
			r.Status.Problem = fmt.Sprintf("Secret %s is malformed", secret.Name)
		}

		s.records = append(s.records, r)
	}
	return s
}

// RecordsIn returns the records that a Secret claims to hold, or nil if it is not a segment. Pass them
// to record.Verify to authenticate them.
func RecordsIn(secret *corev1.Secret) []*views.ChangeRecord {
	id, first, ok := parseSegment(&secret.ObjectMeta)
	if !ok {
		return nil
	}

	// Without keys, every record is an Unverified placeholder. Replace it with the record in its envelope, if possible.
	records := decodeSegment(secret, id, first, nil).records
	for i, r := range records {
		if claimed, err := record.DecodeRecord(r.Status.Envelope); err == nil && record.FleetOf(claimed) == id.fleet {
			records[i] = claimed
		}
	}
	return records
}

func (s *segment) encode() []byte {
	var text []byte
	for _, r := range s.records {
		text = appendLine(text, r.Status.Envelope)
	}
	return record.Pack(text)
}

func (s *segment) span() record.Span {
	// signatureBytes is the size of a line without its payload.
	const signatureBytes = 137
	span := record.Span{Last: s.first + int64(len(s.records)) - 1, Records: len(s.records)}
	for _, r := range s.records {
		span.Bytes += int64(len(r.Status.Envelope.Payload) + signatureBytes)
		if r.Status.Time.After(span.Newest) {
			span.Newest = r.Status.Time.Time
		}
	}
	return span
}

// closed reports whether the next record begins a new segment. A damaged segment is evidence, and is
// never rewritten.
func (s *segment) closed() bool {
	span := s.span()
	if span.Records >= segmentRecords || span.Bytes >= segmentBytes {
		return true
	}
	period := span.Newest.Sub(s.records[0].Status.Time.Time)
	isDamaged := func(r *views.ChangeRecord) bool { return r.Status.Problem != "" }
	return period >= segmentPeriod || slices.ContainsFunc(s.records, isDamaged)
}
