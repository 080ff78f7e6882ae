package logrelay

import (
	"bytes"
	"encoding/binary"
	"errors"
	"sync/atomic"
	"unsafe"
)

// A ring's file has a header of three cache lines, and then a circular area. The first cache line has the sizes of the
// area and of the header. The second has the tail, which is the offset at which HAProxy writes next.
//
// Each message in the area consists of a marker byte, its length and its text. One more marker follows the last message.
// HAProxy moves the tail before it writes, and overwrites the oldest messages when the area is full.
const (
	headerCacheLines = 3
	wordBytes        = 8
	// tailLock is set in the tail while a thread reserves space.
	tailLock = 1 << 63
	// beingWritten is the marker of a message that is incomplete.
	beingWritten = 255
	// witnessBytes is the length of ring.witness until a message has been read.
	witnessBytes = 64
)

var (
	errNotInitialized = errors.New("HAProxy has not initialized the ring yet")
	errUnknownLayout  = errors.New("the ring has an unknown layout")
	errOverwritten    = errors.New("HAProxy has overwritten lines before they were copied")
)

// ring reads the messages that an HAProxy worker writes to shared memory. It never modifies that memory.
type ring struct {
	area []byte
	tail *uint64
	// cursor is the offset of the next message's marker.
	cursor int
	// witness is a copy of the bytes before the cursor. Messages have no sequence numbers, but HAProxy must overwrite these
	// bytes before any unread message.
	witness []byte
}

// newRing returns a reader that starts at the first message that was ever written.
func newRing(memory []byte) (*ring, error) {
	if len(memory) < headerCacheLines*wordBytes {
		return nil, errNotInitialized
	}

	areaBytes := atomic.LoadUint64(wordAt(memory, 0))
	headerBytes := atomic.LoadUint64(wordAt(memory, wordBytes))
	if areaBytes == 0 || headerBytes == 0 {
		return nil, errNotInitialized
	}

	size := uint64(len(memory))
	isAligned := headerBytes%(headerCacheLines*wordBytes) == 0 && areaBytes%wordBytes == 0
	if !isAligned || headerBytes > size || areaBytes != size-headerBytes || areaBytes < witnessBytes {
		return nil, errUnknownLayout
	}

	header := len(memory[:headerBytes])
	return &ring{area: memory[header:], tail: wordAt(memory, header/headerCacheLines), witness: make([]byte, witnessBytes)}, nil
}

// wordAt returns the aligned word that contains an offset.
func wordAt(memory []byte, offset int) *uint64 {
	return (*uint64)(unsafe.Pointer(&memory[offset-offset%wordBytes])) //nolint:gosec // Another process writes it atomically.
}

// read returns the next complete messages as lines, in buffer. It stops after the line that reaches limit. After
// errOverwritten, the next call continues with the messages that HAProxy writes from now on.
func (r *ring) read(buffer []byte, limit int) ([]byte, error) {
	lines := buffer[:0]
	var last []byte
	position := r.cursor
	end := r.lastMarker()
	for position != end && len(lines) < limit && r.marker(position) != beingWritten {
		length, lengthBytes := r.lengthAt(position + 1)
		if 1+lengthBytes+length > r.wrap(end-position) {
			return nil, r.skipUnread()
		}

		start := len(lines)
		lines = append(r.appendBytes(lines, position+1+lengthBytes, length), '\n')
		last = lines[start : start+length]
		position = r.wrap(position + 1 + lengthBytes + length)
	}

	// This check comes last, because HAProxy may have caught up during the copy.
	if !bytes.Equal(r.witness, r.before(len(r.witness))) {
		return nil, r.skipUnread()
	}

	if len(lines) > 0 {
		r.cursor = position
		r.witness = append(r.witness[:0], last...)
	}
	return lines, nil
}

func (r *ring) skipUnread() error {
	r.cursor = r.lastMarker()
	r.witness = r.before(witnessBytes)
	return errOverwritten
}

// lastMarker returns the offset of the marker that follows the newest message.
func (r *ring) lastMarker() int {
	tail := int(atomic.LoadUint64(r.tail) &^ tailLock) //nolint:gosec // The highest bit is cleared.
	if tail == 0 && r.cursor == 0 {
		return 0 // HAProxy may still be initializing the ring.
	}
	return r.wrap(tail - 1)
}

// marker loads a marker atomically, so that its message is read afterwards.
func (r *ring) marker(offset int) byte {
	var word [wordBytes]byte
	binary.NativeEndian.PutUint64(word[:], atomic.LoadUint64(wordAt(r.area, offset)))
	return word[offset%wordBytes]
}

// lengthAt decodes a variable-length integer of HAProxy's peers protocol, and returns it with its number of bytes.
func (r *ring) lengthAt(offset int) (length, size int) {
	const firstContinues, laterContinues, maxSize = 240, 128, 5
	length = int(r.area[r.wrap(offset)])
	continues := length >= firstContinues
	for size = 1; continues && size < maxSize; size++ {
		next := int(r.area[r.wrap(offset+size)])
		length += next << (4 + 7*(size-1))
		continues = next >= laterContinues
	}
	return length, size
}

// before returns a copy of the bytes before the cursor.
func (r *ring) before(count int) []byte { return r.appendBytes(nil, r.cursor-count, count) }

func (r *ring) appendBytes(to []byte, offset, count int) []byte {
	first := r.area[r.wrap(offset):]
	first = first[:min(count, len(first))]
	return append(append(to, first...), r.area[:count-len(first)]...)
}

// wrap maps an offset into the area. It accepts a negative one of up to the area's size.
func (r *ring) wrap(offset int) int { return (offset + len(r.area)) % len(r.area) }
