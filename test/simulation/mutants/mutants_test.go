package main

import "testing"

// The mutants are run manually, and one that no longer matches the source prevents all of them
// from running. This test detects that early.
func TestMutants_MatchTheSource(t *testing.T) {
	if _, err := writeOverlay("../../..", t.TempDir()); err != nil {
		t.Error(err)
	}
}
