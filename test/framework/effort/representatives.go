package effort

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	testDeclaration = regexp.MustCompile(`(?m)^func (Test\w+)\(t \*testing\.T\)`)
	testName        = regexp.MustCompile(`\bTest\w+`)
)

// RunRepresentatives replaces m.Run in a slow package, and returns the exit code. With -short and without -run, it runs
// only the first test of each file, and the tests that docs/design/conformance.md names. root is the path from the
// package to the root of the repository.
func RunRepresentatives(m *testing.M, root string) int {
	flag.Parse()
	isSelected := flag.Lookup("test.run").Value.String() != ""
	if !testing.Short() || isSelected {
		return m.Run()
	}
	if err := selectRepresentatives(root); err != nil {
		fmt.Fprintln(os.Stderr, "selecting the tests for -short:", err)
		return 1
	}
	return m.Run()
}

func selectRepresentatives(root string) error {
	page, err := os.ReadFile(filepath.Join(root, "docs/design/conformance.md"))
	if err != nil {
		return err
	}
	required := testName.FindAllString(string(page), -1)
	files, err := filepath.Glob("*_test.go")
	if err != nil {
		return err
	}
	var names []string
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		names = append(names, representatives(string(source), required)...)
	}
	return flag.Set("test.run", "^("+strings.Join(names, "|")+")$")
}

// representatives returns the first test of a source file, and its other tests that are required.
func representatives(source string, required []string) (names []string) {
	for i, match := range testDeclaration.FindAllStringSubmatch(source, -1) {
		if i == 0 || slices.Contains(required, match[1]) {
			names = append(names, match[1])
		}
	}
	return names
}
