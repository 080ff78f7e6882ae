// Package bounded reads streams and files up to a size limit.
package bounded

import (
	"bytes"
	"fmt"
	"io"
	"os"
)

// ReadAll reads r to its end. More than limit bytes are an error.
func ReadAll(r io.Reader, limit int64) ([]byte, error) { return ReadInto(nil, r, limit) }

// ReadInto is like ReadAll, and uses the capacity of an empty buffer.
func ReadInto(buffer []byte, r io.Reader, limit int64) ([]byte, error) {
	content := bytes.NewBuffer(buffer)
	if _, err := content.ReadFrom(io.LimitReader(r, limit+1)); err != nil {
		return nil, err
	}
	if int64(content.Len()) > limit {
		return nil, fmt.Errorf("exceeds %d bytes", limit)
	}
	return content.Bytes(), nil
}

// ReadFile reads a file. More than limit bytes are an error.
func ReadFile(path string, limit int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}

	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}

	content, err := ReadInto(make([]byte, 0, min(info.Size(), limit)+bytes.MinRead), file, limit)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return content, nil
}
