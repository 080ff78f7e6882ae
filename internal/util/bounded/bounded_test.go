package bounded

import (
	"bytes"
	"testing"
)

func TestReadAll(t *testing.T) {
	if _, err := ReadAll(bytes.NewReader(make([]byte, 11)), 10); err == nil {
		t.Error("11 bytes were accepted with a limit of 10")
	}
	if got, err := ReadAll(bytes.NewReader(make([]byte, 10)), 10); err != nil || len(got) != 10 {
		t.Errorf("10 bytes at a limit of 10: %v", err)
	}
}
