package changelog

import (
	"bytes"
	"encoding/binary"
	"io"
	"sync"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/zstd"
)

const (
	// window bounds the memory of the encoder and of each decoder.
	window = 1 << 20
	// minCopyBytes is the length below which a line is not worth looking up.
	minCopyBytes = 16
	// maxIndexSlots bounds the index of the previous version to 4 MiB.
	maxIndexSlots = 1 << 20
)

var encoder = sync.OnceValue(func() *zstd.Encoder {
	e, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window))
	if err != nil {
		panic(err) // the options are constant
	}
	return e
})

// Pack compresses data with zstd.
func Pack(data []byte) []byte { return encoder().EncodeAll(data, nil) }

// Unpack reverses Pack. It fails if the result has more than limit bytes.
func Unpack(packed []byte, limit int) ([]byte, error) {
	d, err := zstd.NewReader(bytes.NewReader(packed), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(8*window))
	if err != nil {
		return nil, err
	}
	defer d.Close()
	data, err := io.ReadAll(io.LimitReader(d, int64(limit)+1))
	if err != nil || len(data) > limit {
		return nil, errMalformed
	}
	return data, nil
}

// Compress returns the frame that adds the version next to a group. previous is the group's newest
// version, or nil. A group is the concatenation of its frames.
//
// A frame is a packed list of steps. Each step inserts literal bytes and then copies a range of the
// previous version.
func Compress(previous, next []byte) []byte {
	// index finds a line of previous by its hash. A collision only makes the frame larger.
	index := make([]uint32, min(len(previous)/minCopyBytes+1, maxIndexSlots))
	slot := func(line []byte) *uint32 { return &index[xxhash.Sum64(line)%uint64(len(index))] }
	offset := 0
	for line := range bytes.Lines(previous) {
		*slot(line) = uint32(offset)
		offset += len(line)
	}

	var steps, literal []byte
	var from, to int
	endStep := func() {
		steps = appendSized(steps, literal)
		steps = binary.AppendUvarint(steps, uint64(from))
		steps = binary.AppendUvarint(steps, uint64(to-from))
		literal = literal[:0]
		from = to
	}
	for line := range bytes.Lines(next) {
		if bytes.HasPrefix(previous[to:], line) {
			to += len(line)
			continue
		}
		if to > from {
			endStep()
		}
		if at := int(*slot(line)); len(line) >= minCopyBytes && bytes.HasPrefix(previous[at:], line) {
			from = at
			to = at + len(line)
		} else {
			literal = append(literal, line...)
		}
	}
	endStep()
	return appendSized(nil, Pack(steps))
}

// Extract returns the version at index in a group. The group may be cut off after that frame.
func Extract(group []byte, index int) ([]byte, error) {
	frames := reader{rest: group}
	var version, spare []byte
	for range index + 1 {
		// Steps can be somewhat larger than the version that they produce.
		raw, err := Unpack(frames.sized(), 2*MaxContentBytes)
		if err != nil || frames.failed {
			return nil, errMalformed
		}
		steps := reader{rest: raw}
		spare = spare[:0]
		for len(steps.rest) > 0 {
			literal := steps.sized()
			from := steps.number(len(version))
			length := steps.number(len(version) - from)
			if steps.failed || len(spare)+len(literal)+length > MaxContentBytes {
				return nil, errMalformed
			}
			spare = append(append(spare, literal...), version[from:from+length]...)
		}
		version, spare = spare, version
	}
	return version, nil
}

func appendSized(out, data []byte) []byte {
	return append(binary.AppendUvarint(out, uint64(len(data))), data...)
}

// reader decodes untrusted bytes. Its methods set failed and return zero if they are malformed.
type reader struct {
	rest   []byte
	failed bool
}

func (r *reader) number(limit int) int {
	value, n := binary.Uvarint(r.rest)
	if n <= 0 || value > uint64(limit) {
		r.failed = true
		return 0
	}
	r.rest = r.rest[n:]
	return int(value)
}

func (r *reader) sized() []byte {
	n := r.number(len(r.rest))
	if n > len(r.rest) {
		r.failed = true
		return nil
	}
	data := r.rest[:n]
	r.rest = r.rest[n:]
	return data
}
