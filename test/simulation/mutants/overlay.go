package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// mutantVariable is the environment variable that selects the active mutant.
const mutantVariable = "HOLDFAST_MUTANT"

// writeOverlay writes the mutated source files to dir. It returns a map from original path to
// mutated path.
func writeOverlay(root, dir string) (map[string]string, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, err
	}
	var mismatches []error
	texts := map[string]string{}
	for _, m := range mutants {
		for _, e := range m.edits {
			text, ok := texts[e.file]
			if !ok {
				raw, err := os.ReadFile(filepath.Join(root, e.file))
				if err != nil {
					return nil, err
				}
				text = string(raw)
			}
			if n := strings.Count(text, e.old); n != 1 {
				mismatches = append(mismatches, fmt.Errorf("mutant %q: the text to replace occurs %d times in %s, want exactly once", m.name, n, e.file))
			}
			on := fmt.Sprintf("(chosenMutant == %q)", m.name)
			texts[e.file] = strings.Replace(text, e.old, strings.ReplaceAll(e.new, "MUTANT", on), 1)
		}
	}
	overlay := map[string]string{}
	packages := map[string]bool{}
	n := 0
	write := func(original, text string) error {
		n++
		file := filepath.Join(dir, fmt.Sprintf("%d.go", n))
		overlay[filepath.Join(root, original)] = file
		return os.WriteFile(file, []byte(text), 0o600)
	}
	for file, text := range texts {
		if err := write(file, text); err != nil {
			return nil, err
		}
		pkg := filepath.Dir(file)
		if packages[pkg] {
			continue
		}
		packages[pkg] = true
		choice := fmt.Sprintf("package %s\n\nimport \"os\"\n\nvar chosenMutant = os.Getenv(%q)\n", filepath.Base(pkg), mutantVariable)
		if err := write(filepath.Join(pkg, "zz_mutant.go"), choice); err != nil {
			return nil, err
		}
	}
	return overlay, errors.Join(mismatches...)
}
