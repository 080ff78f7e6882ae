package containerlog

import (
	"bufio"
	"fmt"
	"os"
	"sync"
	"time"
)

const (
	// maxFileBytes is the size at which the log file is rotated.
	maxFileBytes = 8 << 20
	// maxLineBytes bounds memory use. Longer lines are split.
	maxLineBytes = 64 << 10
	stampLayout  = "2006-01-02T15:04:05.000000000Z07:00"
)

// Log is the log of one container run. It supports concurrent readers.
type Log struct {
	path string
	done chan struct{}

	mu        sync.Mutex
	file      *os.File
	size      int64
	rotations int
	changed   chan struct{}
	ended     bool
}

// New creates a log at path and returns the pipe that the container writes to. The caller closes
// the pipe after starting the container. The log ends when the container exits.
func New(path string) (*Log, *os.File, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, nil, fmt.Errorf("creating log: %w", err)
	}
	read, write, err := os.Pipe()
	if err != nil {
		_ = file.Close()
		return nil, nil, fmt.Errorf("creating log pipe: %w", err)
	}
	l := &Log{path: path, file: file, changed: make(chan struct{}), done: make(chan struct{})}
	go l.collect(read)
	return l, write, nil
}

// Done returns a channel that is closed once all of the container's output is stored.
func (l *Log) Done() <-chan struct{} { return l.done }

func (l *Log) collect(from *os.File) {
	defer close(l.done)
	defer from.Close()
	lines := bufio.NewReaderSize(from, maxLineBytes)
	for {
		line, err := lines.ReadSlice('\n')
		if len(line) > 0 {
			l.append(time.Now(), line)
		}
		if err != nil && err != bufio.ErrBufferFull {
			break
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	_ = l.file.Close()
	close(l.changed)
}

func (l *Log) append(now time.Time, line []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.size > maxFileBytes {
		l.rotate()
	}
	entry := now.UTC().AppendFormat(nil, stampLayout)
	entry = append(entry, ' ')
	entry = append(entry, line...)
	if line[len(line)-1] != '\n' {
		entry = append(entry, '\n')
	}
	// Ignore write errors: a full disk must not stop the container.
	n, _ := l.file.Write(entry)
	l.size += int64(n)
	close(l.changed)
	l.changed = make(chan struct{})
}

func (l *Log) rotate() {
	next := l.path + ".next"
	file, err := os.OpenFile(next, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return
	}
	_ = os.Rename(l.path, l.path+".1")
	_ = os.Rename(next, l.path)
	_ = l.file.Close()
	l.file = file
	l.size = 0
	l.rotations++
}

// state returns the number of rotations, whether the log has ended, and a channel that is closed
// on the next change.
func (l *Log) state() (rotations int, ended bool, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rotations, l.ended, l.changed
}
