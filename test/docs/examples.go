package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Section is the text from a second-level heading of a page to the next one.
type Section struct {
	// Page is relative to the repository.
	Page, Heading string
}

// Example is a manifest whose first comment has the commands that try it. Its path is relative to the repository.
type Example string

// TestExamples_WorkAsDocumented runs the commands of these sections and examples in the demo, in this order.
var (
	ExamplesSetup = Section{"examples/README.md", "Before you begin"}
	Examples      = []Example{
		"examples/tls.yaml",
		"examples/backend-tls.yaml",
		"examples/password.yaml",
		"examples/external-auth.yaml",
		"examples/allow-list.yaml",
		"examples/rewrite.yaml",
		"examples/grpc.yaml",
		"examples/canary.yaml",
		"examples/gateway.yaml",
		"examples/listener-set.yaml",
		"examples/moved-site.yaml",
		"examples/passthrough.yaml",
		"examples/auditor.yaml",
		"examples/custom-template.yaml",
	}
	ExamplesCleanup = Section{"examples/README.md", "Clean up"}
)

// ExampleProgram is the directory of the program that the same test builds and runs.
const ExampleProgram = "examples/watch-checkpoints"

// Step is a block of commands, and the output that is shown for it, if any.
type Step struct {
	Script, Output string
}

var stepBlocks = regexp.MustCompile("(?s)```sh\n(.*?)```\n(?:\n```text\n(.*?)```)?")

// Steps returns the "sh" blocks of the section, each with the "text" block that directly follows it. It fails the test if there are none.
func (s Section) Steps(t testing.TB) []Step {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(moduleRoot(t), s.Page))
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(page), "\n## "+s.Heading+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	var steps []Step
	for _, match := range stepBlocks.FindAllStringSubmatch(text, -1) {
		steps = append(steps, Step{Script: match[1], Output: match[2]})
	}
	if len(steps) == 0 {
		t.Fatalf("%s has no commands under the heading %q", s.Page, s.Heading)
	}
	return steps
}

var commentBlock = regexp.MustCompile(`(?m)^#   \$ .*\n(?:#   .*\n)*`)

// Steps returns the indented blocks of the example's comment, in which "$ " marks a command and the other lines are
// output. It fails the test if there are none.
func (e Example) Steps(t testing.TB) []Step {
	t.Helper()
	manifest, err := os.ReadFile(filepath.Join(moduleRoot(t), string(e)))
	if err != nil {
		t.Fatal(err)
	}

	var steps []Step
	for _, block := range commentBlock.FindAllString(string(manifest), -1) {
		var step Step
		for line := range strings.Lines(block) {
			line = strings.TrimPrefix(line, "#   ")
			if command, isCommand := strings.CutPrefix(line, "$ "); isCommand {
				step.Script += command
			} else {
				step.Output += line
			}
		}
		steps = append(steps, step)
	}
	if len(steps) == 0 {
		t.Fatalf("the comment of %s has no commands", e)
	}
	return steps
}
