package logrelay

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"
)

const (
	testHeaderBytes = 192
	testAreaBytes   = 8000
)

// writer fills memory as HAProxy does. The tests in test/library read the rings of a real one.
type writer struct {
	memory []byte
	// next is the offset of the last marker, without wrapping.
	next int
}

func newWriter(t *testing.T) (*writer, *ring) {
	t.Helper()
	w := &writer{memory: make([]byte, testHeaderBytes+testAreaBytes)}
	binary.NativeEndian.PutUint64(w.memory, testAreaBytes)
	binary.NativeEndian.PutUint64(w.memory[wordBytes:], testHeaderBytes)
	r, err := newRing(w.memory)
	if err != nil {
		t.Fatal(err)
	}
	return w, r
}

// write appends a message of less than 2,288 bytes, and returns its marker.
func (w *writer) write(text string) *byte {
	length := []byte{byte(len(text))}
	if len(text) >= 240 {
		length = []byte{byte(len(text)) | 240, byte((len(text) - 240) >> 4)}
	}

	area := w.memory[testHeaderBytes:]
	marker := &area[w.next%testAreaBytes]
	for _, b := range append(append(length, text...), 0) {
		w.next++
		area[w.next%testAreaBytes] = b
	}

	binary.NativeEndian.PutUint64(w.memory[testHeaderBytes/headerCacheLines:], uint64((w.next+1)%testAreaBytes))
	return marker
}

func expectLines(t *testing.T, r *ring, limit int, want string, wantErr error) {
	t.Helper()
	if got, err := r.read(nil, limit); string(got) != want || !errors.Is(err, wantErr) {
		t.Fatalf("read() = %q, %v, want %q, %v", got, err, want, wantErr)
	}
}

func TestRing_ReadsEachMessageOnceAcrossTheEnd(t *testing.T) {
	w, r := newWriter(t)
	expectLines(t, r, batchBytes, "", nil)
	for i := range 20000 {
		text := fmt.Sprint(i, strings.Repeat("x", i%700))
		w.write(text)
		expectLines(t, r, batchBytes, text+"\n", nil)
		expectLines(t, r, batchBytes, "", nil)
	}
}

func TestRing_StopsAtTheLimitAndAtAnIncompleteMessage(t *testing.T) {
	w, r := newWriter(t)
	w.write("first")
	w.write("second")
	marker := w.write("third")
	w.write("fourth")

	*marker = beingWritten
	expectLines(t, r, 1, "first\n", nil)
	expectLines(t, r, batchBytes, "second\n", nil)
	*marker = 0
	expectLines(t, r, batchBytes, "third\nfourth\n", nil)
}

func TestRing_ReportsOverwrittenMessagesAndContinues(t *testing.T) {
	// The short messages take eight bytes, and the ring's size is a multiple of that. They are therefore at the same offsets
	// in each round, so a reader could mistake a new one for the one that it expects.
	for _, format := range []string{"%06d", "%0101d"} {
		w, r := newWriter(t)
		for round := range 3 {
			for i := range 1500 + round {
				w.write(fmt.Sprintf(format, round*2000+i))
			}
			expectLines(t, r, batchBytes, "", errOverwritten)

			w.write("afters")
			expectLines(t, r, batchBytes, "afters\n", nil)
		}
	}
}

func TestNewRing_RefusesOtherContent(t *testing.T) {
	for content, want := range map[string]error{
		"":                           errNotInitialized,
		strings.Repeat("\x00", 4096): errNotInitialized,
		strings.Repeat("x", 4096):    errUnknownLayout,
	} {
		if _, err := newRing([]byte(content)); !errors.Is(err, want) {
			t.Errorf("newRing(%.8q) = %v, want %v", content, err, want)
		}
	}
}
