package runtimeapi

import (
	"errors"
	"io"
	"strings"
	"testing"
)

func TestCompareUnordered(t *testing.T) {
	const file = "# hosts\na 1\nb  2\na 3\n"
	tests := []struct {
		name, worker string
		drifts       bool
	}{
		{name: "same order", worker: "0x1 a 1\n0x2 b 2\n0x3 a 3\n\n"},
		{name: "other order of keys", worker: "0x2 b 2\n0x1 a 1\n0x3 a 3\n\n"},
		{name: "other order within a key", worker: "0x3 a 3\n0x2 b 2\n0x1 a 1\n\n", drifts: true},
		{name: "missing row", worker: "0x1 a 1\n0x2 b 2\n\n", drifts: true},
		{name: "surplus key", worker: "0x1 a 1\n0x2 b 2\n0x3 a 3\n0x4 c 4\n\n", drifts: true},
		{name: "repeated row", worker: "0x1 a 1\n0x2 b 2\n0x3 a 3\n0x4 b 2\n\n", drifts: true},
		{name: "other value", worker: "0x1 a 1\n0x2 b 4\n0x3 a 3\n\n", drifts: true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			err := compareUnordered(strings.NewReader(file), strings.NewReader(tc.worker))
			if _, drifts := errors.AsType[*DriftError](err); drifts != tc.drifts || (err != nil) != tc.drifts {
				t.Errorf("compareUnordered() = %v, want drift: %t", err, tc.drifts)
			}
		})
	}
}

func TestCompareUnordered_TruncatedResponseIsNoDrift(t *testing.T) {
	const response = "0x2 b 2\n0x1 a 1\n\n"
	for size := range len(response) {
		if err := compareUnordered(strings.NewReader("a 1\nb 2\n"), strings.NewReader(response[:size])); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("compareUnordered() = %v for %q, want %v", err, response[:size], io.ErrUnexpectedEOF)
		}
	}
}
