package checkpoint

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Limits of one checkpoint.
const (
	// MaxValueBytes limits one decoded value. It is the largest request body that an agent
	// accepts.
	MaxValueBytes = 64 << 20
	// MaxTotalBytes limits the configuration and all artifacts together, because they are sent to
	// an agent in one request. In a large fleet, the limit is plan.LargeApplyBytes.
	MaxTotalBytes = 64 << 20
	// maxStringBytes limits paths, names, digests and IDs. It is the longest path that an agent
	// accepts.
	maxStringBytes = 255
	// MaxFiles limits the number of artifacts, of references and of plan files.
	MaxFiles = 8192
	// maxWindow limits the zstd window size that a frame may request, in bytes.
	maxWindow = 64 << 20
)

// ErrTooLarge means that the declared or decoded size of a value exceeds its limit.
var ErrTooLarge = errors.New("over the limit")

// Budget limits the total number of bytes decoded for one checkpoint. It is not safe for
// concurrent use.
type Budget struct {
	remaining int64
}

// NewBudget returns a budget of MaxTotalBytes, to be shared by all values of one checkpoint.
func NewBudget() *Budget { return &Budget{remaining: MaxTotalBytes} }

// NewLargeBudget is like NewBudget, for a checkpoint that may belong to a large fleet.
func NewLargeBudget() *Budget { return &Budget{remaining: plan.LargeApplyBytes} }

// NewBudgetWithLimit returns a budget of size bytes, for decoding a value whose size is known.
func NewBudgetWithLimit(size int64) *Budget { return &Budget{remaining: size} }

// EncodeContent returns content in its stored form. It compresses with zstd and base64 if
// threshold (in bytes) is positive, content is longer than threshold, and the result is shorter
// than content. Otherwise it returns content unchanged.
func EncodeContent(content []byte, threshold int64) (text string, compressed bool) {
	if threshold > 0 && int64(len(content)) > threshold {
		if packed := pack(content); len(packed) < len(content) {
			return packed, true
		}
	}
	return string(content), false
}

// DecodeContent reverses EncodeContent and charges the decoded size to the budget. With a nil
// budget, only MaxValueBytes applies. It returns ErrTooLarge for a value that exceeds a limit,
// without decoding more than that limit.
func DecodeContent(text string, compressed bool, budget *Budget) ([]byte, error) {
	content, err := decodeNoCopy(text, compressed, budget)
	if err != nil || compressed {
		return content, err
	}
	return []byte(text), nil
}

// decodeNoCopy is like DecodeContent but does not copy uncompressed text. The caller must not
// modify the result.
func decodeNoCopy(text string, compressed bool, budget *Budget) ([]byte, error) {
	limit := int64(MaxValueBytes)
	if budget != nil {
		limit = min(limit, budget.remaining)
	}

	var content []byte
	var err error
	switch {
	case compressed:
		content, err = unpack(text, limit)
	case int64(len(text)) > limit:
		err = tooLarge(int64(len(text)), limit)
	default:
		content = unsafeBytes(text)
	}

	if err != nil {
		return nil, err
	}
	if budget != nil {
		budget.remaining -= int64(len(content))
	}
	return content, nil
}

// pack compresses content with zstd and encodes it as base64, regardless of its size.
func pack(content []byte) string {
	return base64.StdEncoding.EncodeToString(encoder().EncodeAll(content, nil))
}

// minBase64Bytes is the size below which packBase64 calls pack instead, because the saving would
// not justify creating an encoder.
const minBase64Bytes = 4 << 10

// packBase64 is like pack, for content that is mostly base64. By default, zstd leaves a block
// uncompressed if it has no repetitions, although entropy coding would shrink base64 by a quarter.
// The stored size would then jump whenever a small change adds or removes a repetition.
func packBase64(content []byte) string {
	if len(content) < minBase64Bytes {
		return pack(content)
	}
	// A small window makes the encoder cheap enough to create for each call.
	e := newEncoder(zstd.WithAllLitEntropyCompression(true), zstd.WithWindowSize(256<<10))
	return base64.StdEncoding.EncodeToString(e.EncodeAll(content, nil))
}

// unpack reverses pack. It accepts the output of any zstd encoder, and base64 with line breaks.
func unpack(text string, limit int64) ([]byte, error) {
	if size := int64(base64.StdEncoding.DecodedLen(len(text))); size > limit+maxOverhead {
		return nil, tooLarge(size, limit)
	}

	packed, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, fmt.Errorf("decoding base64: %w", err)
	}
	if len(packed) == 0 {
		return nil, errors.New("decoding zstd: input is empty")
	}
	return decompress(packed, limit)
}

// maxOverhead is how many bytes compression may add to incompressible content.
const maxOverhead = 1 << 20

func tooLarge(size, limit int64) error {
	return fmt.Errorf("size of %d bytes is %w of %d", size, ErrTooLarge, limit)
}

// decompress decodes all zstd frames in packed. Usually there is one frame that declares its size.
// Otherwise a first pass measures the size and discards the output.
func decompress(packed []byte, limit int64) ([]byte, error) {
	var header zstd.Header
	if err := header.Decode(packed); err != nil {
		return nil, decodingError(err, limit)
	}
	if header.HasFCS {
		content, err := decodeAll(packed, int64(min(header.FrameContentSize, math.MaxInt64)), limit)
		if !errors.Is(err, zstd.ErrDecoderSizeExceeded) {
			return content, err
		}
	}

	size, err := decodedSize(packed, limit)
	if err != nil {
		return nil, decodingError(err, limit)
	}
	return decodeAll(packed, size, limit)
}

// decodeAll decodes at most size bytes. It allocates size bytes even if the actual content is
// shorter.
func decodeAll(packed []byte, size, limit int64) ([]byte, error) {
	if size > limit {
		return nil, tooLarge(size, limit)
	}
	content, err := decoder().DecodeAll(packed, make([]byte, 0, size))
	if err != nil {
		return nil, decodingError(err, limit)
	}
	return content, nil
}

// decodedSize decodes packed, discards the output and returns its size. It stops at limit+1 bytes.
func decodedSize(packed []byte, limit int64) (int64, error) {
	d := streamDecoders.Get().(*zstd.Decoder)
	defer streamDecoders.Put(d)
	if err := d.Reset(bytes.NewReader(packed)); err != nil {
		return 0, err
	}
	size, err := io.Copy(io.Discard, io.LimitReader(d, limit+1))
	// Release the input. Reset(nil) cannot fail.
	_ = d.Reset(nil)
	return size, err
}

func decodingError(err error, limit int64) error {
	if errors.Is(err, zstd.ErrDecoderSizeExceeded) || errors.Is(err, zstd.ErrWindowSizeExceeded) {
		return fmt.Errorf("decoding zstd: %w of %d: %w", ErrTooLarge, limit, err)
	}
	return fmt.Errorf("decoding zstd: %w", err)
}

// encoderWindow is an eighth of the default, because the encoder keeps its window in memory for the life of the process.
const encoderWindow = 1 << 20

// encoder is shared by the whole process. It serializes concurrent calls.
var encoder = sync.OnceValue(func() *zstd.Encoder {
	return newEncoder(zstd.WithLowerEncoderMem(true), zstd.WithWindowSize(encoderWindow))
})

func newEncoder(options ...zstd.EOption) *zstd.Encoder {
	e, err := zstd.NewWriter(nil, append(options, zstd.WithEncoderConcurrency(1))...)
	if err != nil {
		panic(fmt.Sprintf("invalid zstd encoder options: %v", err))
	}
	return e
}

// decoder is shared by the whole process and decodes up to GOMAXPROCS values at once. It is not
// pooled, because pooled decoders would carry channels from one synctest bubble into another.
var decoder = sync.OnceValue(func() *zstd.Decoder { return newDecoder(0) })

// streamDecoders are used for values whose frames do not declare their size. They run in the
// caller's goroutine and start no others.
var streamDecoders = sync.Pool{New: func() any { return newDecoder(1) }}

func newDecoder(concurrency int) *zstd.Decoder {
	d, err := zstd.NewReader(nil,
		zstd.WithDecoderConcurrency(concurrency),
		zstd.WithDecoderLowmem(true),
		zstd.WithDecodeAllCapLimit(true),
		zstd.WithDecoderMaxMemory(MaxValueBytes),
		zstd.WithDecoderMaxWindow(maxWindow))
	if err != nil {
		panic(fmt.Sprintf("invalid zstd decoder options: %v", err))
	}
	return d
}
