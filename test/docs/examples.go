package docs

import (
	"os"
	"path"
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

// The sections whose commands TestExamples_WorkAsDocumented runs in the demo.
var (
	ExamplesSetup = Section{"examples/README.md", "Before you begin"}
	Examples      = []Section{
		{"docs/tasks/tls.md", "Serve an Ingress over HTTPS"},
		{"docs/tasks/tls.md", "Verify TLS to a Service"},
		{"docs/tasks/authentication.md", "Require a password"},
		{"docs/tasks/authentication.md", "Use an authentication server"},
		{"docs/tasks/allow-list.md", "Add an allow list"},
		{"docs/tasks/rewrite.md", "Remove a prefix"},
		{"docs/tasks/grpc.md", "Route calls to a gRPC server"},
		{"docs/tasks/split-traffic.md", "Send some requests to a new version"},
		{"docs/tasks/gateway-api.md", "Serve an HTTPRoute"},
		{"docs/tasks/gateway-api.md", "Let teams add their own hosts"},
		{"docs/tasks/move-to-gateway-api.md", "Move a site with TLS and a password"},
		{"docs/tasks/tls.md", "Pass TLS through to the pods"},
		{"docs/tasks/auditor-access.md", "Grant access to one namespace"},
		{"docs/tasks/custom-templates.md", "Try a complete template"},
	}
	ExamplesCleanup = Section{"examples/README.md", "Clean up"}
)

// ExampleProgram is the directory of the program that the same test builds and runs.
const ExampleProgram = "examples/watch-checkpoints"

// InExample reports whether the command belongs to one of the Examples.
func InExample(c Command) bool {
	for _, section := range Examples {
		if c.Document == path.Base(section.Page) && c.Heading == section.Heading {
			return true
		}
	}
	return false
}

// Step is an "sh" code block. Output is the "text" block that directly follows it, if there is one.
type Step struct {
	Script, Output string
}

var stepBlocks = regexp.MustCompile("(?s)```sh\n(.*?)```\n(?:\n```text\n(.*?)```)?")

// Steps returns the steps of the section, and fails the test if there are none.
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
