package routes

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// readerVersion is the version of the outcomes and map rows that this release writes. Readers also accept all lower versions.
// Raise it only for outputs that the previous release would misjudge. For example, it would call a route Public that a
// new flag protects.
const readerVersion = 4

// ErrNewerFormat means that only a later release can tell what an output serves, and to whom.
var ErrNewerFormat = errors.New("the routes were written by a later release of Holdfast; upgrade this program to read them")

// storedVersion is the part of the outcomes' first line that every release must be able to decode.
type storedVersion struct {
	// MinReaderVersion is the lowest readerVersion that can read the output.
	MinReaderVersion int
}

// CheckVersion returns ErrNewerFormat if the content of the file plan.OutcomesPath asks for a later release.
func CheckVersion(outcomes []byte) error {
	header, _, _ := bytes.Cut(outcomes, []byte("\n"))
	var stored storedVersion
	if json.Unmarshal(header, &stored) == nil && stored.MinReaderVersion > readerVersion {
		return ErrNewerFormat
	}
	return nil
}

// HasNewerFormat reports whether the outcomes of an output fail CheckVersion.
func HasNewerFormat(o *checkpoint.Output) bool {
	return slices.ContainsFunc(o.Artifacts, func(a checkpoint.Artifact) bool {
		return a.RuntimePath == plan.OutcomesPath && CheckVersion(a.Content) != nil
	})
}
