package checkpoint

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func readTestdata(t testing.TB, name string) string {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join("testdata", "zstd", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

func TestEncodeContent(t *testing.T) {
	random := make([]byte, 100)
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range random {
		random[i] = byte(rng.Uint32())
	}
	repeated := []byte(strings.Repeat("a", 100))
	tests := []struct {
		name       string
		content    []byte
		threshold  int64
		compressed bool
	}{
		{name: "above the threshold", content: repeated, threshold: 99, compressed: true},
		{name: "at the threshold", content: repeated, threshold: 100},
		{name: "no threshold", content: repeated, threshold: 0},
		{name: "negative threshold", content: repeated, threshold: -1},
		{name: "incompressible content", content: random, threshold: 1},
		{name: "empty content", content: nil, threshold: 1},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			text, compressed := EncodeContent(tc.content, tc.threshold)
			if compressed != tc.compressed || compressed && len(text) >= len(tc.content) || !compressed && text != string(tc.content) {
				t.Errorf("encoding %d bytes: compressed %t, %d characters", len(tc.content), compressed, len(text))
			}
			back, err := DecodeContent(text, compressed, nil)
			if err != nil || !bytes.Equal(tc.content, back) {
				t.Errorf("decoded %d bytes, want %d: %v", len(back), len(tc.content), err)
			}
		})
	}
}

// The test files were written by the zstd command at several levels, with and without a checksum,
// in two frames, from a stream, and with line breaks in the base64.
func TestDecodeContent_AcceptsAnyZstdEncoder(t *testing.T) {
	plain := readTestdata(t, "plain.txt")
	files, err := filepath.Glob(filepath.Join("testdata", "zstd", "level*.txt"))
	if err != nil || len(files) != 12 {
		t.Fatalf("test data: %v, %v", files, err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text := readTestdata(t, filepath.Base(file))
			content, err := DecodeContent(text, true, NewBudget())
			if err != nil {
				t.Fatalf("decoding: %v", err)
			}
			if diff := cmp.Diff(plain, string(content)); diff != "" {
				t.Errorf("content (-want +got):\n%s", diff)
			}
			files := refFiles()
			files[3].content = plain
			f := newFixture(t, fixtureOptions{configuration: plain, files: files})
			want, _ := f.verify()
			f.checkpoint.Content = text
			f.checkpoint.Compressed = true
			f.child(t, certificateRow).Text = text
			f.child(t, certificateRow).Compressed = true
			v, _ := f.verify()
			if v.State != Verified {
				t.Errorf("verdict %s, %s: %s", v.State, v.Cause, v.Message)
			}
			if diff := cmp.Diff(want, v); diff != "" {
				t.Errorf("verdict depends on compression (-plain +compressed):\n%s", diff)
			}
		})
	}
}

func TestDecodeContent_RejectsInvalidInput(t *testing.T) {
	lying := func(size uint32, blocks ...byte) string {
		frame := []byte{0x28, 0xb5, 0x2f, 0xfd, 0xa0} // single segment, four bytes of size
		frame = binary.LittleEndian.AppendUint32(frame, size)
		return base64.StdEncoding.EncodeToString(append(frame, blocks...))
	}
	emptyLastBlock := []byte{1, 0, 0}
	tests := []struct {
		name, text string
		compressed bool
		tooLarge   bool
	}{
		{name: "invalid base64", text: "KLUv/*", compressed: true},
		{name: "URL-safe base64", text: "KLUv_QQAAQAAmenYUQ==", compressed: true},
		{name: "base64 without padding", text: base64.RawStdEncoding.EncodeToString([]byte("four")), compressed: true},
		{name: "not zstd", text: base64.StdEncoding.EncodeToString([]byte("not compressed")), compressed: true},
		{name: "empty input", text: "", compressed: true},
		{name: "truncated frame", text: lying(10), compressed: true},
		{name: "frame declares more than it holds", text: lying(64<<20, emptyLastBlock...), compressed: true},
		{name: "frame declares more than the limit", text: lying(64<<20+1, emptyLastBlock...), compressed: true, tooLarge: true},
		{name: "frame declares the maximum 32-bit size", text: lying(0xffffffff, emptyLastBlock...), compressed: true, tooLarge: true},
		{name: "uncompressed text over the limit", text: strings.Repeat("a", MaxValueBytes+1), tooLarge: true},
		{name: "base64 over the limit", text: strings.Repeat("A", 90<<20), compressed: true, tooLarge: true},
		{name: "1 GiB with a declared size", text: readTestdata(t, "bomb-sized.txt"), compressed: true, tooLarge: true},
		{name: "1 GiB without a declared size", text: readTestdata(t, "bomb-stream.txt"), compressed: true, tooLarge: true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			_, err := DecodeContent(tc.text, tc.compressed, nil)
			if err == nil {
				t.Fatal("decoding succeeded, want an error")
			}
			if errors.Is(err, ErrTooLarge) != tc.tooLarge {
				t.Errorf("error = %v, want ErrTooLarge: %t", err, tc.tooLarge)
			}
		})
	}
}

func TestBudget_LimitsTotalSize(t *testing.T) {
	budget := NewBudget()
	half := strings.Repeat("a", MaxTotalBytes/2)
	for range 2 {
		if _, err := DecodeContent(half, false, budget); err != nil {
			t.Fatalf("decoding within the budget: %v", err)
		}
	}
	if _, err := DecodeContent("a", false, budget); !errors.Is(err, ErrTooLarge) {
		t.Errorf("decoding over the budget: got %v, want ErrTooLarge", err)
	}
	packed, _ := EncodeContent([]byte(strings.Repeat("a", 1000)), 1)
	if _, err := DecodeContent(packed, true, budget); !errors.Is(err, ErrTooLarge) {
		t.Errorf("decoding a compressed value over the budget: got %v, want ErrTooLarge", err)
	}
	if _, err := DecodeContent("", false, budget); err != nil {
		t.Errorf("decoding an empty value with an exhausted budget: %v", err)
	}
}

// A small value that expands to 1 GiB must be reported as TooLarge without exceeding the memory
// limit.
func TestVerify_DecompressionBombIsTooLarge(t *testing.T) {
	for _, name := range []string{"bomb-sized.txt", "bomb-stream.txt"} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, fixtureOptions{})
			bomb := readTestdata(t, name)
			f.checkpoint.Content = bomb
			f.checkpoint.Compressed = true
			f.child(t, certificateRow).Text = bomb
			f.child(t, certificateRow).Compressed = true
			f.checkpoint.RetainedPlan = bomb
			f.rename()
			var before, after runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&before)
			start := time.Now()
			v, _ := f.verify()
			elapsed := time.Since(start)
			runtime.ReadMemStats(&after)
			var causes []Cause
			for _, finding := range v.Findings {
				causes = append(causes, finding.Cause)
			}
			want := []Cause{CauseTooLarge, CauseTooLarge, CauseTooLarge, CauseReceiptMissing}
			if diff := cmp.Diff(want, causes); diff != "" {
				t.Errorf("causes (-want +got):\n%s", diff)
			}
			if used := after.TotalAlloc - before.TotalAlloc; used > 64<<20 {
				t.Errorf("allocated %d MiB, want at most 64", used>>20)
			}
			t.Logf("three bombs took %v and %d KiB", elapsed, (after.TotalAlloc-before.TotalAlloc)>>10)
		})
	}
}

func FuzzDecodeContent(f *testing.F) {
	for _, seed := range []string{"", "KLUv/QQAAQAAmenYUQ==", "plain", readTestdata(f, "level3.txt"), readTestdata(f, "level1-two-frames.txt")} {
		f.Add(seed, true)
		f.Add(seed, false)
	}
	f.Fuzz(func(t *testing.T, text string, compressed bool) {
		content, err := DecodeContent(text, compressed, NewBudget())
		if err != nil {
			return
		}
		if len(content) > MaxValueBytes {
			t.Fatalf("decoded %d bytes, which exceeds the limit", len(content))
		}
		again, packed := EncodeContent(content, 1)
		back, err := DecodeContent(again, packed, nil)
		if err != nil || !bytes.Equal(content, back) {
			t.Fatalf("round trip returned %d bytes, want %d: %v", len(back), len(content), err)
		}
	})
}

// The size of a payload must not depend on whether its inner layer happens to have repetitions.
func TestPackBase64_AddsLittleToRandomContent(t *testing.T) {
	var inner []byte
	for sum := sha256.Sum256(nil); len(inner) < 200<<10; sum = sha256.Sum256(sum[:]) {
		inner = append(inner, sum[:]...)
	}
	text := pack(inner)
	packed := packBase64([]byte(text))
	if got, err := unpack(packed, MaxValueBytes); err != nil || string(got) != text || len(packed) > len(text)*102/100 {
		t.Errorf("%d bytes were packed to %d, and unpacked to %d with error %v", len(text), len(packed), len(got), err)
	}
}
