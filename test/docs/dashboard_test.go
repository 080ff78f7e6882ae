package docs

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/test/framework/requires"
)

const monitoring = "../../manifests/components/monitoring/"

// kubeletMetric reports the memory of HAProxy. The agent cannot, because it has its own PID
// namespace.
const kubeletMetric = "container_memory_working_set_bytes"

// seriesNames returns the names under which Prometheus stores the metrics of all binaries.
func seriesNames(t *testing.T) map[string]bool {
	t.Helper()
	names := map[string]bool{}
	for name, m := range declaredMetrics(t) {
		if m.kind == "histogram" {
			names[name+"_bucket"] = true
			names[name+"_sum"] = true
			names[name+"_count"] = true
		} else {
			names[name] = true
		}
	}
	return names
}

// panel holds the fields of a Grafana panel that the tests inspect.
type panel struct {
	ID      int    `json:"id"`
	Title   string `json:"title"`
	Type    string `json:"type"`
	GridPos struct{ X, Y, W, H int }
	Targets []struct {
		Expr string `json:"expr"`
	} `json:"targets"`
}

func panels(t *testing.T) []panel {
	t.Helper()
	raw, err := os.ReadFile(monitoring + "dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	var dashboard struct {
		Panels []panel `json:"panels"`
	}
	if err := json.Unmarshal(raw, &dashboard); err != nil {
		t.Fatal(err)
	}
	return dashboard.Panels
}

// TestDashboard_UsesDeclaredMetrics checks that some binary declares every metric that the
// dashboard queries. The tests in internal/render check HAProxy's own metrics.
func TestDashboard_UsesDeclaredMetrics(t *testing.T) {
	exists := seriesNames(t)
	ids := map[int]bool{}
	name := regexp.MustCompile(`\b(?:holdfast|haptic|haproxy|container)_[a-z_]+`)
	queries := 0
	for _, p := range panels(t) {
		if ids[p.ID] {
			t.Errorf("two panels have ID %d", p.ID)
		}
		ids[p.ID] = true
		if p.GridPos.X+p.GridPos.W > 24 || p.Type != "row" && len(p.Targets) == 0 {
			t.Errorf("panel %q is too wide or has no query", p.Title)
		}
		for _, target := range p.Targets {
			queries++
			found := name.FindAllString(target.Expr, -1)
			if len(found) == 0 {
				t.Errorf("panel %q queries no known metric: %s", p.Title, target.Expr)
			}
			for _, metric := range found {
				if !exists[metric] && !strings.HasPrefix(metric, "haproxy_") && metric != kubeletMetric {
					t.Errorf("panel %q queries %s, which no binary declares", p.Title, metric)
				}
			}
		}
	}
	if queries < 20 {
		t.Errorf("only %d queries were found", queries)
	}
}

// TestDashboard_QueriesParse validates the dashboard's PromQL with promtool.
func TestDashboard_QueriesParse(t *testing.T) {
	promtool := requires.Program(t, "promtool")
	type rule struct {
		Record string `json:"record"`
		Expr   string `json:"expr"`
	}
	var rules []rule
	known := strings.NewReplacer("$__rate_interval", "5m", "$namespace", ".*")
	for _, p := range panels(t) {
		for i, target := range p.Targets {
			rules = append(rules, rule{fmt.Sprintf("panel_%d_%d", p.ID, i), known.Replace(target.Expr)})
		}
	}
	raw, err := yaml.Marshal(map[string]any{"groups": []any{map[string]any{"name": "dashboard", "rules": rules}}})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "rules.yaml")
	if err := os.WriteFile(file, raw, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), promtool, "check", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}

// TestDashboard_HasGrafanaSidecarLabel checks that the dashboard's ConfigMap has the label by
// which Grafana's sidecar discovers dashboards.
func TestDashboard_HasGrafanaSidecarLabel(t *testing.T) {
	raw, err := os.ReadFile(monitoring + "kustomization.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var component struct {
		ConfigMapGenerator []struct {
			Files   []string `json:"files"`
			Options struct {
				Labels map[string]string `json:"labels"`
			} `json:"options"`
		} `json:"configMapGenerator"`
	}
	if err := yaml.Unmarshal(raw, &component); err != nil {
		t.Fatal(err)
	}
	maps := component.ConfigMapGenerator
	if len(maps) != 1 || maps[0].Options.Labels["grafana_dashboard"] != "1" || len(maps[0].Files) != 1 || maps[0].Files[0] != "holdfast.json=dashboard.json" {
		t.Errorf("want one ConfigMap with dashboard.json and the label grafana_dashboard=1, got %+v", maps)
	}
}
