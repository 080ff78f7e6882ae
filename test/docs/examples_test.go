package docs

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const examplesIndex = "examples/README.md"

var (
	// shownExample matches a link to an example, and the code block that follows it.
	shownExample   = regexp.MustCompile("(?s)\\[`(examples/[^`]+)`\\]\\([^)]+\\):\n\n```\\w+\n(.*?)```")
	appliedExample = regexp.MustCompile(`kubectl (?:apply|replace) -f (examples/\S+)`)
)

func TestExamples_PagesShowEveryFile(t *testing.T) {
	pages, err := fs.Glob(repository, "docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	shown := map[string]bool{}
	for _, page := range append(pages, examplesIndex) {
		for _, match := range shownExample.FindAllStringSubmatch(repositoryFile(t, page), -1) {
			file := match[1]
			shown[file] = true
			if diff := cmp.Diff(repositoryFile(t, file), match[2]); diff != "" {
				t.Errorf("%s differs from its copy in %s (-file +page):\n%s", file, page, diff)
			}
		}
	}
	index := linksOf(examplesIndex, repositoryFile(t, examplesIndex))
	for _, file := range exampleFiles(t) {
		if !shown[file] {
			t.Errorf("no page shows %s", file)
		}
		if !slices.ContainsFunc(index, func(link documentLink) bool { return link.file == file }) {
			t.Errorf("%s does not link to %s", examplesIndex, file)
		}
	}
}

func TestExamples_EveryFileIsApplied(t *testing.T) {
	steps := ExamplesSetup.Steps(t)
	for _, section := range Examples {
		own := section.Steps(t)
		if !slices.ContainsFunc(own, func(step Step) bool { return step.Output != "" }) {
			t.Errorf("%s shows no output under %q, so the test cannot tell whether the example works", section.Page, section.Heading)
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
			t.Errorf("no test applies %s: add the section that applies it to Examples", file)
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
