package containerlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"
)

// Options mirrors the flags of kubectl logs.
type Options struct {
	// Tail is the number of lines to return from the end of the log. Negative means all.
	Tail int
	// LimitBytes is the maximum number of bytes to return. Zero means no limit.
	LimitBytes int
	Timestamps bool
	Follow     bool
	Since      time.Time
}

// Read returns the log as a stream, which the caller must close. With Follow, the stream ends when
// the container exits or ctx is canceled.
func (l *Log) Read(ctx context.Context, options Options) io.ReadCloser {
	read, write := io.Pipe()
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		_ = write.CloseWithError(l.copy(ctx, write, options))
	}()
	return &stream{PipeReader: read, cancel: cancel}
}

// stream stops the copying goroutine when the reader is closed.
type stream struct {
	*io.PipeReader
	cancel context.CancelFunc
}

func (s *stream) Close() error {
	s.cancel()
	return s.PipeReader.Close()
}

func (l *Log) copy(ctx context.Context, to io.Writer, options Options) error {
	out := &printer{to: to, options: options, remaining: options.LimitBytes}
	rotations, _, _ := l.state()
	file, err := os.Open(l.path)
	if err != nil {
		return fmt.Errorf("opening log: %w", err)
	}
	defer func() { _ = file.Close() }()
	older, err := readAll(l.path + ".1")
	if err != nil {
		return err
	}
	current, err := io.ReadAll(file)
	if err != nil {
		return fmt.Errorf("reading log: %w", err)
	}
	whole, partial := splitLines(current)
	lines := append(older, whole...)
	if options.Tail >= 0 && len(lines) > options.Tail {
		lines = lines[len(lines)-options.Tail:]
	}
	for _, line := range lines {
		if err := out.print(line); err != nil {
			return ignoreLimitError(err)
		}
	}
	if !options.Follow {
		return nil
	}
	return ignoreLimitError(l.follow(ctx, out, &position{file: file, rotations: rotations, partial: partial}))
}

// position tracks a following reader: its open file, that file's rotation count, and any
// incomplete line it has read so far.
type position struct {
	file      *os.File
	rotations int
	partial   []byte
}

// follow prints lines as they are appended and reopens the file after a rotation.
func (l *Log) follow(ctx context.Context, out *printer, pos *position) error {
	defer func() { _ = pos.file.Close() }()
	for {
		rotations, ended, changed := l.state()
		rest, err := io.ReadAll(pos.file)
		if err != nil {
			return fmt.Errorf("reading log: %w", err)
		}
		var lines [][]byte
		lines, pos.partial = splitLines(append(pos.partial, rest...))
		for _, line := range lines {
			if err := out.print(line); err != nil {
				return err
			}
		}
		if rotations != pos.rotations {
			_ = pos.file.Close()
			pos.file, err = os.Open(l.path)
			if err != nil {
				return fmt.Errorf("opening log: %w", err)
			}
			pos.rotations = rotations
			pos.partial = nil
			continue
		}
		if ended {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// errLimit stops the copy once LimitBytes is reached.
var errLimit = errors.New("limit reached")

func ignoreLimitError(err error) error {
	if errors.Is(err, errLimit) {
		return nil
	}
	return err
}

type printer struct {
	to        io.Writer
	options   Options
	remaining int
}

func (p *printer) print(line []byte) error {
	stamp, text, ok := bytes.Cut(line, []byte(" "))
	if !ok {
		return nil
	}
	if !p.options.Since.IsZero() {
		when, err := time.Parse(stampLayout, string(stamp))
		if err == nil && when.Before(p.options.Since) {
			return nil
		}
	}
	if p.options.Timestamps {
		text = line
	}
	if p.options.LimitBytes > 0 {
		if len(text) > p.remaining {
			text = text[:p.remaining]
		}
		p.remaining -= len(text)
	}
	if _, err := p.to.Write(text); err != nil {
		return err
	}
	if p.options.LimitBytes > 0 && p.remaining == 0 {
		return errLimit
	}
	return nil
}

func readAll(path string) ([][]byte, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading log: %w", err)
	}
	lines, _ := splitLines(text)
	return lines, nil
}

// splitLines returns the complete lines in text and the incomplete remainder. A remainder occurs
// when a read overlaps a write.
func splitLines(text []byte) (lines [][]byte, partial []byte) {
	for {
		end := bytes.IndexByte(text, '\n')
		if end < 0 {
			return lines, bytes.Clone(text)
		}
		lines = append(lines, text[:end+1])
		text = text[end+1:]
	}
}
