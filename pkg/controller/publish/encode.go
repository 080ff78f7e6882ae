package publish

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"math"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/util/bytediff"
	"github.com/holdfast-project/holdfast/internal/util/jsonwrite"
)

// An output must be known to fit into etcd before it is deployed. CheckSize has two ways to find out:
//
//   - encode compresses the output, and measure computes the size of each object. That is slow.
//   - estimateMaxSize adds a pessimistic size for each new line to the last measurement. That is enough while the
//     result stays well below the limit.

// encodedOutput is an output in its stored form. It is computed once per output.
type encodedOutput struct {
	output   *checkpoint.Output
	checksum string
	setID    string
	// payload, text and compressed are the checkpoint's spec.retainedPlan, spec.content and spec.compressed.
	payload    string
	text       string
	compressed bool
	files      []encodedFile
	// fileIndex maps each descriptor to its index in files.
	fileIndex map[checkpoint.Descriptor]int
	// largestObjectBytes is the stored size of the largest object. podEntryBudget is the number of bytes left for pod
	// entries in the largest object that has pod entries.
	largestObjectBytes, podEntryBudget int
	// capacityBytes is the size that counts toward the fleet's capacity: that of the largest object that is not a Secret.
	// Secrets are excluded because certificates can be spread over more packs.
	capacityBytes int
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
//
// previous may be nil. Otherwise it must have been encoded with the same settings, and the
// encodings of its unchanged files are reused.
func encode(o *checkpoint.Output, s Settings, previous *encodedOutput) (*encodedOutput, error) {
	payload, err := checkpoint.EncodePayload(o)
	if err != nil {
		return nil, err
	}

	e := &encodedOutput{
		output: o, checksum: o.Checksum(), payload: payload,
		files: make([]encodedFile, len(o.Artifacts)), fileIndex: make(map[checkpoint.Descriptor]int, len(o.Artifacts)),
	}
	checksums := make([]string, len(o.Artifacts))
	for i := range o.Artifacts {
		a := &o.Artifacts[i]
		if known := previous.file(a.Descriptor); known != nil && bytes.Equal(known.content, a.Content) {
			e.files[i] = *known
			e.files[i].content = a.Content // Do not keep the previous output's copy in memory.
		} else {
			e.files[i] = encodeFile(a, s)
		}

		checksums[i] = e.files[i].checksum
		e.fileIndex[a.Descriptor] = i
	}

	e.setID = checkpoint.SetID(o.Descriptors(), checksums)
	roomForConfiguration := maxPlainBytes - objectOverhead - len(payload) - referenceBytes*len(e.files)
	e.text, e.compressed = compressToFit(o.Configuration, s.CompressionThreshold, roomForConfiguration)
	return e, e.measure(s.Template.Namespace)
}

func encodeFile(a *checkpoint.Artifact, s Settings) encodedFile {
	f := encodedFile{Descriptor: a.Descriptor, content: a.Content, checksum: checkpoint.FileChecksum(a.Content)}
	f.sharedObjectName = checkpoint.SharedChildName(f.Descriptor, f.checksum, s.Template.Name, s.Template.UID)
	limit := maxObjectBytes - objectOverhead
	if f.Family.IsSecret() {
		limit = maxSecretBytes - len(a.Path)
	}
	f.text, f.compressed = compressToFit(a.Content, s.CompressionThreshold, limit)
	return f
}

// file returns the file with this descriptor, or nil. e may be nil.
func (e *encodedOutput) file(d checkpoint.Descriptor) *encodedFile {
	if e != nil {
		if i, ok := e.fileIndex[d]; ok {
			return &e.files[i]
		}
	}
	return nil
}

// compressToFit compresses content that is longer than threshold. It also compresses shorter
// content that would exceed limit otherwise. A threshold of 0 disables compression in both cases.
func compressToFit(content []byte, threshold int64, limit int) (text string, compressed bool) {
	text, compressed = checkpoint.EncodeContent(content, threshold)
	if !compressed && threshold > 0 && jsonwrite.StringSize(text) > limit {
		return checkpoint.EncodeContent(content, 1) // the lowest threshold that does not disable compression
	}
	return text, compressed
}

// Size limits in bytes. By default, etcd rejects requests larger than 1.5 MiB.
const (
	// maxStoredBytes is etcd's limit minus a margin for the rest of the request.
	maxStoredBytes = 1536<<10 - 16<<10
	// maxObjectBytes is the size limit for an object without its pod entries.
	maxObjectBytes = maxStoredBytes - reservedPodEntryBytes
	// maxPlainBytes is the size of a checkpoint above which its configuration is compressed despite a
	// higher threshold. It is below the sizes at which a fleet counts as nearly full.
	maxPlainBytes = maxObjectBytes * 3 / 4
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
	// margin covers unchanged text that compresses differently after a change elsewhere.
	safeObjectBytes = maxObjectBytes * 15 / 16
	// growthPerByte is an upper bound for how many bytes an object grows per byte of a new line.
	// The line is stored as JSON in the configuration or a map, and also compressed, both in the
	// plan and as text.
	growthPerByte = 16
	// digestBytesPerLine is the number of digest bytes in the plan that a new line changes.
	digestBytesPerLine = 32
)

// estimateMaxSize returns an upper estimate of the size of o's largest object without compressing
// o. It adds the possible growth from new files and lines to the measured size of e.
func (e *encodedOutput) estimateMaxSize(o *checkpoint.Output) int {
	size := e.largestObjectBytes + estimateGrowth(e.output.Configuration, o.Configuration)
	largestGeneralFile := 0
	for i := range o.Artifacts {
		a := &o.Artifacts[i]
		var before []byte
		isCompressed := false
		if known := e.file(a.Descriptor); known != nil {
			before = known.content
			isCompressed = known.compressed
		} else {
			size += referenceBytes + (len(a.Name)+len(a.Path)+len(a.RuntimePath)+digestBytesPerLine)*growthPerByte
		}
		if bytes.Equal(before, a.Content) {
			continue // The common case. Unchanged files usually share their bytes.
		}

		switch {
		case a.Family == checkpoint.General && isCompressed && maxCompressedSize(a) <= safeObjectBytes:
			// The plan does not repeat this file, so only its own object grows. estimateGrowth would be far too high
			// for long lines, such as the line in plan.OutcomesPath that lists all hosts.
			largestGeneralFile = max(largestGeneralFile, maxCompressedSize(a))
			size += digestBytesPerLine * growthPerByte
		case !a.Family.IsSecret():
			size += estimateGrowth(before, a.Content)
		case len(a.Content)+len(a.Path) > maxSecretBytes:
			return math.MaxInt // The file can fit only if it is compressed.
		default:
			size += digestBytesPerLine * growthPerByte // Other objects have only the digest of a Secret.
		}
	}
	return max(size, largestGeneralFile)
}

// maxCompressedSize returns the size of a file's object if compression saves nothing, and base64 adds a third.
func maxCompressedSize(a *checkpoint.Artifact) int {
	const frameBytes = 1 << 10
	return len(a.Content)*4/3 + frameBytes + 2*jsonwrite.StringSize(a.Path) + objectOverhead
}

// estimateGrowth returns an upper estimate of how much an object grows if its text changes. A line
// counts as new unless it follows the same line as before, because reordered lines may compress
// less well.
func estimateGrowth(from, to []byte) int {
	from, to = trimCommonLines(from, to)
	known := make(map[string]bool, bytes.Count(from, []byte("\n")))
	for pair := range linePairs(string(from)) {
		known[pair] = true
	}

	added := max(len(to)-len(from), 0) // Existing lines may be repeated.
	for pair, line := range linePairs(string(to)) {
		if !known[pair] {
			added += len(line) + digestBytesPerLine
		}
	}
	return added * growthPerByte
}

// linePairs yields each line of text with and without the preceding line. For "a\nb\n", it yields ("a\n", "a\n") and
// ("a\nb\n", "b\n").
func linePairs(text string) iter.Seq2[string, string] {
	return func(yield func(pair, line string) bool) {
		previous := 0
		start := 0
		for line := range strings.Lines(text) {
			if !yield(text[previous:start+len(line)], line) {
				return
			}

			previous = start
			start = start + len(line)
		}
	}
}

// trimCommonLines removes the leading and trailing lines that a and b have in common.
func trimCommonLines(a, b []byte) (restA, restB []byte) {
	start := bytes.LastIndexByte(a[:bytediff.CommonPrefix(a, b)], '\n') + 1
	a = a[start:]
	b = b[start:]
	_, lines, _ := bytes.Cut(a[len(a)-bytediff.CommonSuffix(a, b):], []byte("\n"))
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

// measure sets the sizes in e, and podEntryBudget. It returns a *SizeError for the first object that is too large.
func (e *encodedOutput) measure(namespace string) error {
	largestNonSecret := 0
	for i := range e.files {
		f := &e.files[i]
		what := "object"
		size := jsonwrite.StringSize(f.text) + 2*jsonwrite.StringSize(f.Path) + objectOverhead
		limit := maxObjectBytes
		if f.Family.IsSecret() {
			// A Secret is stored as protobuf, so its data is not escaped. It has no pod entries.
			what = "secret data"
			size = len(f.text) + len(f.Path)
			limit = maxSecretBytes
		} else {
			largestNonSecret = max(largestNonSecret, size)
		}

		e.largestObjectBytes = max(e.largestObjectBytes, size)
		if size > limit {
			return &SizeError{File: f.Path, Subject: what, Bytes: size, Limit: limit}
		}
	}

	references, _ := json.Marshal(e.references(namespace, (*encodedFile).sharedName)) // references always encode
	size := jsonwrite.StringSize(e.text) + len(references) + objectOverhead

	// The ordinary output is as large as a checkpoint without its payload. objectOverhead already
	// covers the pointers.
	e.podEntryBudget = maxStoredBytes - max(largestNonSecret, size)
	size += len(e.payload)
	e.capacityBytes = max(largestNonSecret, size)
	e.largestObjectBytes = max(e.largestObjectBytes, size)
	if size > maxObjectBytes {
		return &SizeError{File: e.largestContributor(), Subject: SubjectCheckpoint, Bytes: size, Limit: maxObjectBytes}
	}
	return nil
}

// largestContributor returns the path of the file that contributes most to the checkpoint's
// HAProxyCfg. That object contains the main configuration and the plan, which repeats the entries
// of crt-lists, and in strict mode those of maps.
func (e *encodedOutput) largestContributor() string {
	path := e.output.ConfigurationPath
	size := len(e.text)
	for i := range e.files {
		f := &e.files[i]
		repeatedInPlan := f.Family == checkpoint.CRTList || (f.Family == checkpoint.Map && !e.output.Plan.OmitsMapEntries())
		if repeatedInPlan && len(e.payload) > size && len(f.content) > size {
			path = f.Path
			size = len(f.content)
		}
	}
	return path
}
