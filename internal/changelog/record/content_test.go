package record

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
)

var sample = &Content{
	Checksum: "checksum", Shape: "shape",
	Files:        map[string][]byte{"haproxy.cfg": []byte("global\n3:\xff\x00"), "empty": {}},
	Routes:       []contents.Route{{Map: "prefix.map", Key: "pay.example/", Backend: "pay"}},
	Certificates: map[string]string{"pay.example": "fingerprint"},
	Versions:     map[string]string{"users": "1"},
	Template:     TemplateBuiltIn,
}

// Release 0.2.0 rejects unknown tags, so the kind of template must look like the version of a file.
func TestContent_StoresTheTemplateAsAVersion(t *testing.T) {
	got := (&Content{Template: TemplateCustom}).Encode([16]byte{})
	want := (&Content{Versions: map[string]string{"kind of template": "custom"}}).Encode([16]byte{})
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("encoding (-want +got):\n%s", diff)
	}
}

func TestCutAfter_OmitsLaterVersions(t *testing.T) {
	first := Compress(nil, []byte("one"))
	group := append(bytes.Clone(first), Compress([]byte("one"), []byte("two"))...)
	if !bytes.Equal(CutAfter(group, 0), first) || !bytes.Equal(CutAfter(group, 5), group) {
		t.Errorf("got %q and %q, want the first frame and both frames of %q", CutAfter(group, 0), CutAfter(group, 5), group)
	}
}

func TestContent_IsBoundToASaltedDigest(t *testing.T) {
	raw := sample.Encode([16]byte{1})
	if diff := cmp.Diff(sample, must(DecodeContent(raw, Digest(raw)))); diff != "" {
		t.Error(diff)
	}
	if _, err := DecodeContent(sample.Encode([16]byte{2}), Digest(raw)); !errors.Is(err, ErrContentModified) {
		t.Errorf("another salt: got %v", err)
	}
}

func TestCompress_StoresOnlyTheDifference(t *testing.T) {
	var previous []byte
	for i := range 3000 {
		previous = fmt.Appendf(previous, "backend b%d\n    balance roundrobin\n    # %s\n", i, Digest(fmt.Append(nil, i)))
	}
	if frame := Compress(previous, bytes.ReplaceAll(previous, []byte("500\n"), []byte("500\n    retries 1\n"))); len(frame) > 300 {
		t.Errorf("three new lines take %d bytes", len(frame))
	}
}

func TestUnpack_EnforcesTheLimit(t *testing.T) {
	if _, err := Unpack(Pack(make([]byte, 1001)), 1000); err == nil {
		t.Error("no error")
	}
}

func FuzzDecodeContent(f *testing.F) {
	f.Add(sample.Encode([16]byte{}))
	f.Fuzz(func(t *testing.T, raw []byte) {
		if c, err := DecodeContent(raw, Digest(raw)); err == nil {
			again := c.Encode([16]byte{})
			if diff := cmp.Diff(c, must(DecodeContent(again, Digest(again)))); diff != "" {
				t.Error(diff)
			}
		}
	})
}

func FuzzExtract(f *testing.F) {
	f.Add([]byte("a line that is long enough\nb\nanother line that is long\n"), []byte("another line that is long\nc\na line that is long enough\nb"))
	f.Add([]byte{}, Compress(nil, []byte("a")))
	f.Fuzz(func(t *testing.T, a, b []byte) {
		group := append(Compress(nil, a), Compress(a, b)...)
		for i, want := range [][]byte{a, b} {
			if got, err := Extract(group, i); err != nil || !bytes.Equal(want, got) {
				t.Errorf("version %d is %q, %v", i, got, err)
			}
		}
		// Use b as a group, and as the steps of a frame.
		_, _ = Extract(b, 1)
		packed := Pack(b)
		_, _ = Extract(append(binary.AppendUvarint(group, uint64(len(packed))), packed...), 2)
	})
}

func TestExtract_ReusesItsBuffers(t *testing.T) {
	const size, frames = 1 << 20, 50
	var group, version []byte
	for i := range frames {
		next := make([]byte, size)
		next[i] = 1
		group = append(group, Compress(version, next)...)
		version = next
	}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	got, err := Extract(group, frames-1)
	runtime.ReadMemStats(&after)
	if err != nil || !bytes.Equal(got, version) {
		t.Fatalf("the last version differs, with error %v", err)
	}
	if versions := (after.TotalAlloc - before.TotalAlloc) / size; versions > frames/2 {
		t.Errorf("allocated the size of %d versions for %d frames", versions, frames)
	}
}
