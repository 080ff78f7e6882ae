package publish

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/pkg/checkpoint"
)

// encoded is an output in the form in which it is stored, computed once.
type encoded struct {
	output   *checkpoint.Output
	checksum string
	setID    string
	payload  string
	text     string
	packed   bool
	files    []file
	// largest is the size of its largest object, and entryRoom how many bytes of
	// per-pod entries the fullest one takes.
	largest, entryRoom int
}

// file is one artifact in the form in which it is stored.
type file struct {
	checkpoint.Descriptor
	content  []byte
	checksum string
	text     string
	packed   bool
	// shared is the name of the object that checkpoints share.
	shared string
}

func (f *file) sharedName() string { return f.shared }

// encode prepares an output. It refuses one that no reader could restore, and
// with a SizeError one that could not be stored.
func encode(o *checkpoint.Output, s Settings) (*encoded, error) {
	payload, err := checkpoint.EncodePayload(o)
	if err != nil {
		return nil, err
	}
	e := &encoded{output: o, checksum: o.Checksum(), payload: payload}
	checksums := make([]string, len(o.Artifacts))
	for i := range o.Artifacts {
		a := &o.Artifacts[i]
		f := file{Descriptor: a.Descriptor, content: a.Content, checksum: checkpoint.FileChecksum(a.Content)}
		f.shared = checkpoint.SharedChildName(f.Descriptor, f.checksum, s.Template.Name, s.Template.UID)
		room := maxObjectBytes - objectOverhead
		if f.Family.IsSecret() {
			room = maxSecretBytes - len(a.Path)
		}
		f.text, f.packed = storeWithin(a.Content, s.CompressionThreshold, room)
		checksums[i] = f.checksum
		e.files = append(e.files, f)
	}
	e.setID = checkpoint.SetID(o.Descriptors(), checksums)
	e.text, e.packed = storeWithin(o.Configuration, s.CompressionThreshold, maxObjectBytes-objectOverhead-len(payload)-referenceBytes*len(e.files))
	return e, e.measure(s.Template.Namespace)
}

// storeWithin stores by the threshold, and compresses shorter content too when
// it would not fit otherwise. A threshold of 0 still means never.
func storeWithin(content []byte, threshold int64, room int) (text string, packed bool) {
	text, packed = checkpoint.Store(content, threshold)
	if !packed && threshold > 0 && jsonSize(text) > room {
		return checkpoint.Store(content, 1)
	}
	return text, packed
}

// What the store takes. etcd refuses requests over 1.5 MiB with its defaults.
const (
	// maxStoredBytes leaves some of that for what surrounds the value in a request.
	maxStoredBytes = 1536<<10 - 16<<10
	// maxObjectBytes is what an object may take when it is written first. The
	// entries of 300 pods and more and their managed fields always fit on top.
	maxObjectBytes = maxStoredBytes - fleetRoom
	// fleetRoom is that room; statuses.shown keeps a larger fleet within what an
	// object really has.
	fleetRoom      = 300 * 900
	maxSecretBytes = corev1.MaxSecretSize
	// objectOverhead is what metadata and status without references take at most.
	objectOverhead = 8 << 10
	// referenceBytes is what one reference takes: kind, name and namespace at
	// their longest.
	referenceBytes = 512
)

const (
	// easySize is below every limit by what an output may take more because the same
	// lines are in another order, which packs less well.
	easySize = maxObjectBytes * 3 / 4
	// lineGrowth is how much a new line may add to an object for each of its bytes: it
	// is in the configuration or a map as JSON, and packed in the plan and as text.
	lineGrowth = 16
	// lineDigests are bytes that a new line changes in the plan.
	lineDigests = 32
)

// bound is more than the largest object of another output takes, found without
// packing it: what was measured, and what may come of the lines that are new.
func (e *encoded) bound(o *checkpoint.Output) int {
	if !slices.Equal(e.output.Descriptors(), o.Descriptors()) {
		return math.MaxInt // as far as is known here
	}
	size := e.largest + growth(e.output.Configuration, o.Configuration)
	for i := range o.Artifacts {
		size += growth(e.output.Artifacts[i].Content, o.Artifacts[i].Content)
	}
	return size
}

func growth(from, to []byte) int {
	if bytes.Equal(from, to) {
		return 0 // as are most, and then they are the same bytes
	}
	from, to = differing(from, to)
	known := map[string]bool{}
	for line := range strings.Lines(string(from)) {
		known[line] = true
	}
	added := max(len(to)-len(from), 0) // known lines may come more often
	for line := range bytes.Lines(to) {
		if !known[string(line)] {
			added += len(line) + lineDigests
		}
	}
	return added * lineGrowth
}

// differing is what two texts have between the lines that are equal at their beginnings
// and at their ends.
func differing(a, b []byte) (restA, restB []byte) {
	same := 0
	for same < min(len(a), len(b)) && a[same] == b[same] {
		same++
	}
	same = bytes.LastIndexByte(a[:same], '\n') + 1
	a, b = a[same:], b[same:]
	same = 0
	for same < min(len(a), len(b)) && a[len(a)-1-same] == b[len(b)-1-same] {
		same++
	}
	_, lines, _ := bytes.Cut(a[len(a)-same:], []byte("\n"))
	return a[:len(a)-len(lines)], b[:len(b)-len(lines)]
}

// SizeError says that an output could not be stored as it is.
type SizeError struct {
	// File is the path of the file, or of the configuration.
	File string
	// What was measured: "object", "checkpoint object" or "secret data".
	What string
	// Bytes is the stored size, with encoding, and Limit what may be stored.
	Bytes, Limit int
}

func (e *SizeError) Error() string {
	return fmt.Sprintf("%s would be stored with %d bytes of %s, at most %d can be stored", e.File, e.Bytes, e.What, e.Limit)
}

// measure finds the largest object, or what does not fit.
func (e *encoded) measure(namespace string) error {
	fullest := 0
	for i := range e.files {
		f := &e.files[i]
		what, size, limit := "object", jsonSize(f.text)+2*jsonSize(f.Path)+objectOverhead, maxObjectBytes
		if f.Family.IsSecret() {
			// It is stored as protobuf, its data once and as it is, and has no entries.
			what, size, limit = "secret data", len(f.text)+len(f.Path), maxSecretBytes
		} else {
			fullest = max(fullest, size)
		}
		if e.largest = max(e.largest, size); size > limit {
			return &SizeError{File: f.Path, What: what, Bytes: size, Limit: limit}
		}
	}
	size := jsonSize(e.text) + jsonSize(e.references(namespace, (*file).sharedName)) + objectOverhead
	// The ordinary output is a checkpoint without the payload, and the room for
	// pointers is in every object's overhead.
	e.entryRoom = maxStoredBytes - max(fullest, size)
	size += len(e.payload)
	if e.largest = max(e.largest, size); size > maxObjectBytes {
		return &SizeError{File: e.heaviest(), What: "checkpoint object", Bytes: size, Limit: maxObjectBytes}
	}
	return nil
}

// heaviest is the file to blame for a checkpoint's own object: the
// configuration is in it, and so are the entries of maps and crt-lists, which
// the plan repeats.
func (e *encoded) heaviest() string {
	path, size := e.output.ConfigurationPath, len(e.text)
	for i := range e.files {
		f := &e.files[i]
		if listed := f.Family == checkpoint.Map || f.Family == checkpoint.CRTList; listed && len(e.payload) > size && len(f.content) > size {
			path, size = f.Path, len(f.content)
		}
	}
	return path
}

// jsonSize is the size of a value as it is stored: control characters and quotes
// of a text grow.
func jsonSize(value any) int {
	raw, _ := json.Marshal(value) // texts and references always encode
	return len(raw)
}
