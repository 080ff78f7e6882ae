// Package bounded reads streams up to a size limit.
package bounded

import (
	"bytes"
	"fmt"
	"io"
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
