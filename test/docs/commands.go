package docs

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Command is a shell command, which may span several lines. In a code block, the lines after its first are indented.
type Command struct {
	// Document is the file's base name. Heading is the closest heading above the block.
	Document, Heading string
	// Text is the command as written, including any trailing comment.
	Text string
}

func (c Command) String() string { return c.Document + ": " + c.Text }

// pagesWithCommands returns the Markdown files in docs/ and its subdirectories, in lexical order.
// It omits the CLI reference, which repeats the plugin's help. The tests in cmd/kubectl-retained
// run those examples.
func pagesWithCommands(root string) ([]string, error) {
	cliReference := filepath.Join(root, "docs", "reference", "cli.md")
	var pages []string
	err := filepath.WalkDir(filepath.Join(root, "docs"), func(path string, _ fs.DirEntry, err error) error {
		if filepath.Ext(path) == ".md" && path != cliReference {
			pages = append(pages, path)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("finding documents: %w", err)
	}
	return pages, nil
}

// Commands returns the commands of all shell code blocks in docs/, README.md and CONTRIBUTING.md, in
// document order. root is the repository root.
func Commands(root string) ([]Command, error) {
	documents, err := pagesWithCommands(root)
	if err != nil {
		return nil, err
	}
	var found []Command
	for _, document := range append(documents, filepath.Join(root, "README.md"), filepath.Join(root, "CONTRIBUTING.md")) {
		raw, err := os.ReadFile(document)
		if err != nil {
			return nil, fmt.Errorf("reading a document: %w", err)
		}
		found = append(found, commandsOf(filepath.Base(document), string(raw))...)
	}
	return found, nil
}

// Find returns the commands that match wanted, and fails the test if there are none. The working
// directory must be inside the repository's root module.
func Find(t testing.TB, wanted func(Command) bool) []Command {
	t.Helper()
	found, err := Commands(moduleRoot(t))
	if err != nil {
		t.Fatal(err)
	}
	found = slices.DeleteFunc(found, func(c Command) bool { return !wanted(c) })
	if len(found) == 0 {
		t.Fatal("no matching command found in the documentation")
	}
	return found
}

// moduleRoot returns the closest directory, from the working directory upwards, that
// contains a go.mod file.
func moduleRoot(t testing.TB) string {
	t.Helper()
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			t.Fatal("found no go.mod above the working directory")
		}
		dir = parent
	}
}

// UnderHeading returns a filter for Find that matches the commands under one heading of one
// document.
func UnderHeading(document, heading string) func(Command) bool {
	return func(c Command) bool { return c.Document == document && c.Heading == heading }
}

func commandsOf(document, text string) []Command {
	var found []Command
	heading := ""
	fence := ""  // the opening fence of the current code block, or "" outside a block
	margin := "" // the indentation of that fence
	blockHasCommand := false
	for line := range strings.SplitSeq(text, "\n") {
		trimmed := strings.TrimSpace(line)
		isFence := strings.HasPrefix(trimmed, "```")
		switch {
		case isFence && fence == "":
			fence = trimmed
			margin, _, _ = strings.Cut(line, fence)
			blockHasCommand = false
		case isFence:
			fence = ""
		case fence == "" && strings.HasPrefix(trimmed, "#"):
			heading = strings.TrimLeft(trimmed, "# ")
		case fence != "```sh" || trimmed == "":
			continue
		case blockHasCommand && strings.HasPrefix(line, margin+" "):
			found[len(found)-1].Text += "\n" + strings.TrimPrefix(line, margin)
		default:
			found = append(found, Command{Document: document, Heading: heading, Text: trimmed})
			blockHasCommand = true
		}
	}
	return found
}
