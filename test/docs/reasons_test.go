package docs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// remediesPage tells operators what to do about each reason.
const remediesPage = "docs/troubleshooting/reasons.md"

// reasonFiles are the source files that declare condition and event reasons.
var reasonFiles = []string{
	"internal/stored/checkpoint/reasons.go", "internal/stored/fleetstatus/reasons.go",
	"internal/render/errors.go", "internal/routes/model/reasons.go",
	"pkg/controller/status/reporter.go", "pkg/controller/build/types.go",
	"pkg/controller/queue/canary.go", "pkg/controller/queue/gate.go", "pkg/controller/queue/pods.go",
}

// reasons returns the values of the file's constants whose names start with "Reason" or "reason".
func reasons(t *testing.T, file string) []string {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	ast.Inspect(parsed, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || !strings.HasPrefix(strings.ToLower(spec.Names[0].Name), "reason") || len(spec.Values) != 1 {
			return true
		}
		if literal, ok := spec.Values[0].(*ast.BasicLit); ok {
			value, err := strconv.Unquote(literal.Value)
			if err != nil {
				t.Fatal(err)
			}
			found = append(found, value)
		}
		return true
	})
	if len(found) == 0 {
		t.Fatalf("%s declares no reasons", file)
	}
	return found
}

// TestTroubleshooting_CoversEveryReason checks that an operator can look up every reason code.
func TestTroubleshooting_CoversEveryReason(t *testing.T) {
	raw, err := os.ReadFile("../../" + remediesPage)
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range reasonFiles {
		for _, reason := range reasons(t, "../../"+file) {
			if !regexp.MustCompile(`\b` + reason + `\b`).Match(raw) {
				t.Errorf("%s: %s does not explain %s", file, remediesPage, reason)
			}
		}
	}
}

// TestTroubleshooting_RemediesMatchPlugin checks that the documentation and the plugin give the
// same remedy for each kind of damage.
func TestTroubleshooting_RemediesMatchPlugin(t *testing.T) {
	raw, err := os.ReadFile("../../" + remediesPage)
	if err != nil {
		t.Fatal(err)
	}
	advised := map[string]string{}
	_, section, _ := strings.Cut(string(raw), "\n## Damage\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, row := range regexp.MustCompile(`(?m)^\| (\w+) \| (.*) \|$`).FindAllStringSubmatch(section, -1) {
		advised[row[1]] = row[2]
	}
	for _, reason := range reasons(t, "../../internal/stored/checkpoint/reasons.go") {
		if want := checkpoint.Remedy(checkpoint.Reason(reason)); advised[reason] != want {
			t.Errorf("the remedy for %s in %s is %q, want %q", reason, remediesPage, advised[reason], want)
		}
	}
}
