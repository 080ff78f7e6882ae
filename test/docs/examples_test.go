package docs

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const examplesIndex = "examples/README.md"

var appliedExample = regexp.MustCompile(`kubectl (?:apply|replace) -f (examples/\S+)`)

func TestExamples_IndexLinksToEveryFile(t *testing.T) {
	index := linksOf(examplesIndex, repositoryFile(t, examplesIndex))
	for _, file := range exampleFiles(t) {
		if !slices.ContainsFunc(index, func(link documentLink) bool { return link.file == file }) {
			t.Errorf("%s does not link to %s", examplesIndex, file)
		}
	}
}

func TestExamples_EveryFileIsApplied(t *testing.T) {
	steps := ExamplesSetup.Steps(t)
	for _, example := range Examples {
		own := example.Steps(t)
		if !slices.ContainsFunc(own, func(step Step) bool { return step.Output != "" }) {
			t.Errorf("%s shows no output, so the test cannot tell whether the example works", example)
		}
		steps = append(steps, own...)
	}
	applied := map[string]bool{}
	for _, step := range steps {
		for _, match := range appliedExample.FindAllStringSubmatch(step.Script, -1) {
			applied[match[1]] = true
		}
	}
	for _, file := range exampleFiles(t) {
		if !applied[file] && path.Dir(file) != ExampleProgram {
			t.Errorf("no test applies %s: add the example that applies it to Examples", file)
		}
	}
}

func exampleFiles(t *testing.T) []string {
	t.Helper()
	var files []string
	err := fs.WalkDir(repository, "examples", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && !strings.HasSuffix(name, ".md") {
			files = append(files, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func repositoryFile(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(repository, name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
