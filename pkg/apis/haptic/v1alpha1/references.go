package v1alpha1

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	kjson "sigs.k8s.io/json"
)

const (
	// maxUnsupportedLists limits the length of Unsupported. One entry is enough to tell a reader
	// that it cannot verify all files.
	maxUnsupportedLists = 16
	// maxListName is the length in bytes to which names in Unsupported are truncated.
	maxListName = 64
)

// UnmarshalJSON decodes the references and records unknown, non-empty lists in Unsupported. The
// default decoder would drop them, so files from a newer release would appear to be missing rather
// than unsupported. Duplicate fields are rejected here, because a strict outer decoder cannot see
// inside a custom unmarshaler.
func (r *AuxiliaryFileReferences) UnmarshalJSON(raw []byte) error {
	// plain has the same fields but no UnmarshalJSON method, which avoids infinite recursion.
	type plain AuxiliaryFileReferences
	var read plain
	repeated, err := kjson.UnmarshalStrict(raw, &read, kjson.DisallowDuplicateFields)
	if err != nil {
		return err
	}
	if len(repeated) > 0 {
		return fmt.Errorf("reading file references: %w", errors.Join(repeated...))
	}

	var fields map[string]json.RawMessage
	if err := json.Unmarshal(raw, &fields); err != nil {
		return err
	}

	for _, known := range []string{"setID", "mapFiles", "sslCertificates", "sslCaFiles", "generalFiles", "crtListFiles", "secretFiles"} {
		delete(fields, known)
	}

	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if len(read.Unsupported) < maxUnsupportedLists && isNonEmptyList(fields[name]) {
			read.Unsupported = append(read.Unsupported, name[:min(len(name), maxListName)])
		}
	}

	*r = AuxiliaryFileReferences(read)
	return nil
}

// isNonEmptyList reports whether a JSON value is an array with at least one element. Other unknown
// fields reference no files and can be ignored.
func isNonEmptyList(value json.RawMessage) bool {
	inside, isList := bytes.CutPrefix(value, []byte("["))
	return isList && !bytes.HasPrefix(bytes.TrimLeft(inside, " \t\r\n"), []byte("]"))
}
