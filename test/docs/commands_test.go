package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/pkg/registry"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// command is a kubectl command and the document that contains it.
type command struct {
	where string
	args  []string
}

// plugins are the kubectl plugins, whose flags kubectl itself cannot parse. The tests in
// cmd/kubectl-retained run every documented "kubectl retained" command.
var plugins = map[string]bool{"retained": true, "krew": true}

var (
	shellComment   = regexp.MustCompile(` #.*`)
	shellSeparator = regexp.MustCompile(`\|\||&&|[|;]`)
	inlineCommand  = regexp.MustCompile("(?s)`kubectl ([^`]+)`")
)

// commands returns the kubectl commands of all documents, from code blocks and inline code.
func commands(t *testing.T) []command {
	t.Helper()
	documented, err := Commands("../..")
	if err != nil {
		t.Fatal(err)
	}
	var found []command
	for _, c := range documented {
		text := shellComment.ReplaceAllString(c.Text, "")
		for _, part := range shellSeparator.Split(text, -1) {
			rest, isKubectl := strings.CutPrefix(strings.TrimSpace(part), "kubectl ")
			if !isKubectl {
				continue
			}
			rest, _, _ = strings.Cut(rest, " >")
			rest, _, _ = strings.Cut(rest, " <")
			found = append(found, command{where: c.Document, args: strings.Fields(rest)})
		}
	}
	documents, err := pagesWithCommands("../..")
	if err != nil {
		t.Fatal(err)
	}
	for _, document := range documents {
		raw, err := os.ReadFile(document)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range inlineCommand.FindAllStringSubmatch(string(raw), -1) {
			first, _, _ := strings.Cut(match[1], " | ")
			found = append(found, command{where: filepath.Base(document), args: strings.Fields(first)})
		}
	}
	return found
}

func TestCommandsOf_JoinsIndentedLines(t *testing.T) {
	tests := []struct {
		name, text string
		want       []string
	}{
		{"two commands", "```sh\na\nb\n```", []string{"a", "b"}},
		{"continued command", "```sh\na |\n  b \\\n    c\nd\n```", []string{"a |\n  b \\\n    c", "d"}},
		{"block in a list", "1. Run:\n   ```sh\n   a |\n     b\n   c\n   ```", []string{"a |\n  b", "c"}},
		{"next block", "```sh\na\n```\n```sh\n  b\n```", []string{"a", "b"}},
		{"other language", "```sh\na\n```\n```yaml\nb:\n  c: d\n```", []string{"a"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			var got []string
			for _, c := range commandsOf("page.md", tc.text) {
				got = append(got, c.Text)
			}
			if !slices.Equal(tc.want, got) {
				t.Errorf("found %q, want %q", got, tc.want)
			}
		})
	}
}

// kubectl returns the path of bin/kubectl, or else of the kubectl on PATH. It skips the test if
// neither exists.
func kubectl(t *testing.T) string {
	t.Helper()
	built, err := filepath.Abs("../../bin/kubectl")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(built); err == nil {
		return built
	}
	path, err := exec.LookPath("kubectl")
	if err != nil {
		t.Skip("kubectl not found; run make build-all to build bin/kubectl")
	}
	return path
}

// parseError returns kubectl's output if it rejects the command, and "" otherwise. It appends
// --help, so kubectl parses the flags without running the command.
func parseError(t *testing.T, kubectl string, args []string) string {
	t.Helper()
	run := exec.CommandContext(t.Context(), kubectl, append(append([]string{}, args...), "--help")...)
	run.Env = append(os.Environ(), "KUBECONFIG="+os.DevNull)
	out, err := run.CombinedOutput()
	text := string(out)
	if err == nil && strings.Contains(text, "Usage:") && !strings.HasPrefix(text, "kubectl controls the Kubernetes cluster manager") {
		return ""
	}
	return text
}

// TestDocumentedCommands_Parse finds kubectl commands and flags in the documentation that do not
// exist.
func TestDocumentedCommands_Parse(t *testing.T) {
	binary := kubectl(t)
	tried := 0
	seen := map[string]bool{}
	for _, c := range effort.Sample(commands(t)) {
		if line := strings.Join(c.args, " "); plugins[c.args[0]] || seen[line] {
			continue
		} else {
			seen[line] = true
		}
		tried++
		if text := parseError(t, binary, c.args); text != "" {
			t.Errorf("%s: kubectl %s:\n%.300s", c.where, strings.Join(c.args, " "), text)
		}
	}
	if tried < 20 {
		t.Errorf("only %d commands were found", tried)
	}
	for _, wrong := range [][]string{{"get", "pods", "--none"}, {"frobnicate", "pods"}} {
		if parseError(t, binary, wrong) == "" {
			t.Errorf("kubectl %v was accepted, so this test cannot detect errors", wrong)
		}
	}
}

// builtin lists the Kubernetes resources that the documentation mentions.
var builtin = map[string]bool{
	"all": true, "apiservice": true, "deployment": true, "events": true, "leases": true, "nodes": true, "ns": true,
	"pod": true, "pods": true, "secrets": true, "namespace": true, "ingress": true, "endpointslices": true,
	"lease": true, "secret": true, "configmap": true, "service": true, "crd": true, "job": true, "validatingwebhookconfiguration": true,
	"rolebindings": true, "clusterrolebindings": true, "clusterrole": true, "clusterrolebinding": true, "podtemplates": true,
}

// TestDocumentedCommands_ResourcesAndFilesExist checks that every resource name in a documented
// command is declared, and that every path under manifests/ exists.
func TestDocumentedCommands_ResourcesAndFilesExist(t *testing.T) {
	declared := resourceNames(t)
	for _, c := range commands(t) {
		where := c.where + ": kubectl " + strings.Join(c.args, " ")
		if c.args[0] == "get" && len(c.args) > 1 && !strings.HasPrefix(c.args[1], "-") {
			for name := range strings.SplitSeq(c.args[1], ",") {
				name, _, _ = strings.Cut(name, "/")
				if !builtin[name] && !declared[name] {
					t.Errorf("%s: unknown resource %s", where, name)
				}
			}
		}
		for _, arg := range c.args {
			if strings.HasPrefix(arg, "manifests/") {
				if _, err := os.Stat("../../" + arg); err != nil {
					t.Errorf("%s: %v", where, err)
				}
			}
		}
	}
}

// resourceNames returns the plural, singular and short names of our CRDs and aggregated resources.
func resourceNames(t *testing.T) map[string]bool {
	t.Helper()
	found := map[string]bool{registry.Category: true}
	files, err := filepath.Glob("../../manifests/base/crd/*_*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatal("found no CRD manifests", err)
	}
	names := regexp.MustCompile(`(?m)^    (?:plural|singular): (\S+)$|^    - (\S+)$`)
	for _, file := range files {
		raw, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range names.FindAllStringSubmatch(string(raw), -1) {
			found[match[1]+match[2]] = true
		}
	}
	served := regexp.MustCompile(`(?:views\.Resource\(|[Ss]ingularName: +|[Ss]hortNames: +\[\]string\{)"([a-z]+)"`)
	files, err = filepath.Glob("../../pkg/registry/*/storage.go")
	if err != nil || len(files) == 0 {
		t.Fatal("found no Go files in pkg/registry", err)
	}
	for _, file := range files {
		raw, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range served.FindAllStringSubmatch(string(raw), -1) {
			found[match[1]] = true
		}
	}
	return found
}
