package publish

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
)

// encodedOutput is an output in its stored form. It is computed once per output.
type encodedOutput struct {
	output     *checkpoint.Output
	checksum   string
	setID      string
	payload    string
	text       string
	compressed bool
	files      []encodedFile
	// largestObjectBytes is the stored size of the largest object. podEntryBudget is the number of
	// bytes left for pod entries in the fullest object that carries them.
	largestObjectBytes, podEntryBudget int
	// checkpointBytes is the stored size of the checkpoint's HAProxyCfg.
	checkpointBytes int
}

// encodedFile is one file of an output in its stored form.
type encodedFile struct {
	checkpoint.Descriptor
	content    []byte
	checksum   string
	text       string
	compressed bool
	// sharedObjectName is the name of the object in which checkpoints share this file.
	sharedObjectName string
}

func (f *encodedFile) sharedName() string { return f.sharedObjectName }

// encode converts an output to its stored form. It returns an error if the output could not be
// restored from that form, and a *SizeError if it is too large to store.
func encode(o *checkpoint.Output, s Settings) (*encodedOutput, error) {
	payload, err := checkpoint.EncodePayload(o)
	if err != nil {
		return nil, err
	}
	e := &encodedOutput{output: o, checksum: o.Checksum(), payload: payload}
	checksums := make([]string, len(o.Artifacts))
	for i := range o.Artifacts {
		a := &o.Artifacts[i]
		f := encodedFile{Descriptor: a.Descriptor, content: a.Content, checksum: checkpoint.FileChecksum(a.Content)}
		f.sharedObjectName = checkpoint.SharedChildName(f.Descriptor, f.checksum, s.Template.Name, s.Template.UID)
		limit := maxObjectBytes - objectOverhead
		if f.Family.IsSecret() {
			limit = maxSecretBytes - len(a.Path)
		}
		f.text, f.compressed = compressToFit(a.Content, s.CompressionThreshold, limit)
		checksums[i] = f.checksum
		e.files = append(e.files, f)
	}
	e.setID = checkpoint.SetID(o.Descriptors(), checksums)
	e.text, e.compressed = compressToFit(o.Configuration, s.CompressionThreshold, maxObjectBytes-objectOverhead-len(payload)-referenceBytes*len(e.files))
	return e, e.measure(s.Template.Namespace)
}

// compressToFit compresses content that is longer than threshold. It also compresses shorter
// content that would exceed limit otherwise. A threshold of 0 disables compression in both cases.
func compressToFit(content []byte, threshold int64, limit int) (text string, compressed bool) {
	text, compressed = checkpoint.EncodeContent(content, threshold)
	if !compressed && threshold > 0 && jsonSize(text) > limit {
		return checkpoint.EncodeContent(content, 1)
	}
	return text, compressed
}

// Size limits in bytes. By default, etcd rejects requests larger than 1.5 MiB.
const (
	// maxStoredBytes is etcd's limit minus a margin for the rest of the request.
	maxStoredBytes = 1536<<10 - 16<<10
	// maxObjectBytes is the size limit for an object without its pod entries.
	maxObjectBytes = maxStoredBytes - reservedPodEntryBytes
	// reservedPodEntryBytes is enough for the entries of at least 300 pods, including their
	// managed fields. For a larger fleet, podStatusTracker.visiblePods omits the entries that do
	// not fit.
	reservedPodEntryBytes = 300 * 900
	maxSecretBytes        = corev1.MaxSecretSize
	// objectOverhead is an upper bound for metadata and status, excluding references.
	objectOverhead = 8 << 10
	// referenceBytes is an upper bound for one reference with its kind, name and namespace.
	referenceBytes = 512
)

const (
	// safeObjectBytes is the estimated size up to which CheckSize skips the exact measurement. The
	// margin covers reordered lines, which may compress less well.
	safeObjectBytes = maxObjectBytes * 3 / 4
	// growthPerByte is an upper bound for how many bytes an object grows per byte of a new line.
	// The line is stored as JSON in the configuration or a map, and also compressed, both in the
	// plan and as text.
	growthPerByte = 16
	// digestBytesPerLine is the number of digest bytes in the plan that a new line changes.
	digestBytesPerLine = 32
)

// estimateMaxSize returns an upper estimate of the size of o's largest object without compressing
// o. It adds the possible growth from new lines to the measured size of e.
func (e *encodedOutput) estimateMaxSize(o *checkpoint.Output) int {
	if !slices.Equal(e.output.Descriptors(), o.Descriptors()) {
		return math.MaxInt // The set of files changed, so there is no estimate.
	}
	size := e.largestObjectBytes + estimateGrowth(e.output.Configuration, o.Configuration)
	for i := range o.Artifacts {
		size += estimateGrowth(e.output.Artifacts[i].Content, o.Artifacts[i].Content)
	}
	return size
}

func estimateGrowth(from, to []byte) int {
	if bytes.Equal(from, to) {
		return 0 // The common case. It is fast because unchanged files share their bytes.
	}
	from, to = trimCommonLines(from, to)
	known := map[string]bool{}
	for line := range strings.Lines(string(from)) {
		known[line] = true
	}
	added := max(len(to)-len(from), 0) // Existing lines may be repeated.
	for line := range bytes.Lines(to) {
		if !known[string(line)] {
			added += len(line) + digestBytesPerLine
		}
	}
	return added * growthPerByte
}

// trimCommonLines removes the leading and trailing lines that a and b have in common.
func trimCommonLines(a, b []byte) (restA, restB []byte) {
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

// SizeError reports that an output is too large to store.
type SizeError struct {
	// File is the path of the offending file, or of the main configuration.
	File string
	// Subject is what exceeds the limit: "object", "checkpoint object" or "secret data".
	Subject string
	// Bytes is the stored size after encoding. Limit is the maximum size in bytes.
	Bytes, Limit int
}

func (e *SizeError) Error() string {
	return fmt.Sprintf("%s is too large: the %s would take %d bytes, but at most %d can be stored", e.File, e.Subject, e.Bytes, e.Limit)
}

// measure sets largestObjectBytes and podEntryBudget. It returns a *SizeError for the first object
// that is too large.
func (e *encodedOutput) measure(namespace string) error {
	fullest := 0
	for i := range e.files {
		f := &e.files[i]
		what, size, limit := "object", jsonSize(f.text)+2*jsonSize(f.Path)+objectOverhead, maxObjectBytes
		if f.Family.IsSecret() {
			// A Secret is stored as protobuf, so its data is not escaped. It has no pod entries.
			what, size, limit = "secret data", len(f.text)+len(f.Path), maxSecretBytes
		} else {
			fullest = max(fullest, size)
		}
		if e.largestObjectBytes = max(e.largestObjectBytes, size); size > limit {
			return &SizeError{File: f.Path, Subject: what, Bytes: size, Limit: limit}
		}
	}
	size := jsonSize(e.text) + jsonSize(e.references(namespace, (*encodedFile).sharedName)) + objectOverhead
	// The ordinary output is as large as a checkpoint without its payload. objectOverhead already
	// covers the pointers.
	e.podEntryBudget = maxStoredBytes - max(fullest, size)
	size += len(e.payload)
	e.checkpointBytes = size
	if e.largestObjectBytes = max(e.largestObjectBytes, size); size > maxObjectBytes {
		return &SizeError{File: e.largestContributor(), Subject: SubjectCheckpoint, Bytes: size, Limit: maxObjectBytes}
	}
	return nil
}

// largestContributor returns the path of the file that contributes most to the checkpoint's
// HAProxyCfg. That object contains the main configuration and the plan, which repeats the entries
// of maps and crt-lists.
func (e *encodedOutput) largestContributor() string {
	path, size := e.output.ConfigurationPath, len(e.text)
	for i := range e.files {
		f := &e.files[i]
		if listed := f.Family == checkpoint.Map || f.Family == checkpoint.CRTList; listed && len(e.payload) > size && len(f.content) > size {
			path, size = f.Path, len(f.content)
		}
	}
	return path
}

// jsonSize returns the size of value as JSON, in which quotes and control characters are escaped.
func jsonSize(value any) int {
	raw, _ := json.Marshal(value) // Strings and references always encode.
	return len(raw)
}
