package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The mutants are run manually, and one that no longer matches the source prevents all of them
// from running. This test detects that early.
func TestMutants_MatchTheSource(t *testing.T) {
	if _, err := writeOverlay("../../..", t.TempDir()); err != nil {
		t.Error(err)
	}
}

func TestMutants_NameExistingTests(t *testing.T) {
	for _, m := range mutants {
		test, _, _ := strings.Cut(m.detector.test, "/")
		files, err := filepath.Glob(filepath.Join("../../..", m.detector.pkg, "*_test.go"))
		if err != nil {
			t.Fatal(err)
		}
		declares := func(file string) bool {
			source, err := os.ReadFile(file)
			return err == nil && strings.Contains(string(source), "func "+test+"(")
		}
		if test != "" && !slices.ContainsFunc(files, declares) {
			t.Errorf("mutant %q: package %s has no test %s", m.name, m.detector.pkg, test)
		}
	}
}
