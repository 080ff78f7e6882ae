package alerts

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/test/framework/requires"
)

const (
	repositoryURL = "https://github.com/holdfast-project/holdfast/blob/main/"
	// runbookPage has one section for each alert, named after the alert.
	runbookPage = "docs/troubleshooting/alerts.md"
)

// prometheusRule holds the fields of a PrometheusRule that the tests inspect.
type prometheusRule struct {
	Spec struct {
		Groups []struct {
			Name  string `json:"name"`
			Rules []struct {
				Alert       string            `json:"alert,omitempty"`
				Expr        string            `json:"expr"`
				For         string            `json:"for,omitempty"`
				Labels      map[string]string `json:"labels,omitempty"`
				Annotations map[string]string `json:"annotations,omitempty"`
			} `json:"rules"`
		} `json:"groups"`
	} `json:"spec"`
}

func rules(t *testing.T) *prometheusRule {
	t.Helper()
	raw, err := os.ReadFile("../../manifests/components/monitoring/rules.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var found prometheusRule
	if err := yaml.Unmarshal(raw, &found); err != nil {
		t.Fatal(err)
	}
	return &found
}

// TestAlerts_FireOnlyOnTheirCause runs the promtool rule tests in testdata/alerts.yaml.
func TestAlerts_FireOnlyOnTheirCause(t *testing.T) {
	promtool := requires.Program(t, "promtool")
	dir := t.TempDir()
	raw, err := yaml.Marshal(rules(t).Spec)
	if err != nil {
		t.Fatal(err)
	}
	tests, err := os.ReadFile("testdata/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{"rules.yaml": raw, "alerts.yaml": tests} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	command := exec.CommandContext(t.Context(), promtool, "test", "rules", "alerts.yaml")
	command.Dir = dir
	if out, err := command.CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}

// TestAlerts_HaveTestsRunbooksAndMetrics checks that every alert has rule tests and a valid
// runbook link, and only uses metrics that exist. A broken alert never fires, so nobody would
// notice it in production.
func TestAlerts_HaveTestsRunbooksAndMetrics(t *testing.T) {
	tests, err := os.ReadFile("testdata/alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	metric := regexp.MustCompile(`\b(?:holdfast|haptic)_[a-z_]+`)
	// The source declares a metric name without its namespace and subsystem.
	prefix := regexp.MustCompile(`^holdfast_(?:agent|apiserver|controller|issuer|recovery)_`)
	source := sources(t)
	_, absent, _ := strings.Cut(string(tests), "\n- name: no series exist\n")
	absent, _, _ = strings.Cut(absent, "\n- name:")
	runbooks, err := os.ReadFile("../../" + runbookPage)
	if err != nil {
		t.Fatal(err)
	}
	for _, group := range rules(t).Spec.Groups {
		for _, rule := range group.Rules {
			if !strings.Contains(string(runbooks), "\n### "+rule.Alert+"\n") {
				t.Errorf("alert %s has no section in %s", rule.Alert, runbookPage)
			}
			if got, want := rule.Annotations["runbook_url"], repositoryURL+runbookPage+"#"+strings.ToLower(rule.Alert); got != want {
				t.Errorf("alert %s: runbook_url is %q, want %q", rule.Alert, got, want)
			}
			text := string(tests)
			if !regexp.MustCompile(`alertname: ` + rule.Alert + `\n\s+exp_alerts:\n`).MatchString(text) {
				t.Errorf("no test expects alert %s to fire", rule.Alert)
			}
			if !strings.Contains(text, "alertname: "+rule.Alert+", exp_alerts: []") {
				t.Errorf("no test expects alert %s to stay silent", rule.Alert)
			}
			if !strings.Contains(absent, "alertname: "+rule.Alert) {
				t.Errorf("alert %s is missing from the test \"no series exist\"", rule.Alert)
			}
			for _, name := range metric.FindAllString(rule.Expr, -1) {
				if !strings.Contains(source, `"`+prefix.ReplaceAllString(name, "")+`"`) {
					t.Errorf("alert %s uses %s, which no binary registers", rule.Alert, name)
				}
			}
		}
	}
}

// sources returns the concatenated non-test Go source of pkg and internal, where the metrics are
// declared.
func sources(t *testing.T) string {
	t.Helper()
	var text strings.Builder
	for _, dir := range []string{"../../pkg", "../../internal"} {
		err := filepath.WalkDir(dir, func(path string, entry os.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
				return err
			}
			raw, err := os.ReadFile(path)
			text.Write(raw)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return text.String()
}
