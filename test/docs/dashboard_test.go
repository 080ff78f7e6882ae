package docs

import (
	"encoding/json"
	"fmt"
	"image"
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
	ID        int    `json:"id"`
	Title     string `json:"title"`
	Type      string `json:"type"`
	Collapsed bool
	// Panels are those of a collapsed row.
	Panels  []panel
	GridPos struct{ X, Y, W, H int }
	Targets []struct {
		Expr    string `json:"expr"`
		Instant bool   `json:"instant"`
	} `json:"targets"`
	FieldConfig struct {
		Defaults struct {
			Thresholds struct {
				Steps []struct {
					Color string
					Value *float64
				}
			}
			Mappings []struct {
				Options map[int]struct{ Text string }
			}
		}
	}
}

type dashboard struct {
	Panels     []panel
	Templating struct {
		List []struct{ Name, AllValue string }
	}
}

func readDashboard(t *testing.T) (d dashboard) {
	t.Helper()
	raw, err := os.ReadFile(monitoring + "dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(raw, &d); err != nil {
		t.Fatal(err)
	}
	return d
}

// panels returns all rows and panels, including the collapsed ones.
func panels(t *testing.T) (all []panel) {
	t.Helper()
	for _, p := range readDashboard(t).Panels {
		all = append(append(all, p), p.Panels...)
	}
	return all
}

func TestDashboard_ShowsVerdictsFirstAndCollapsesInternals(t *testing.T) {
	shown := readDashboard(t).Panels
	for i, want := range []string{"Ready", "Rendering", "Serving", "Recoverable"} {
		if p := shown[i+1]; p.Title != want || p.GridPos.Y != 1 {
			t.Errorf("panel %d is %q at y=%d, want %q at the top", i+1, p.Title, p.GridPos.Y, want)
		}
	}
	isInternal := false
	for _, p := range shown {
		isInternal = isInternal || p.Collapsed
		if isInternal && (!p.Collapsed || len(p.Panels) == 0) {
			t.Errorf("%q is not a collapsed row with panels", p.Title)
		}
		if !isInternal && p.Type != "stat" && strings.Contains(fmt.Sprint(p.Targets), "holdfast_controller_") {
			t.Errorf("panel %q shows internals, but is not collapsed", p.Title)
		}
	}
}

func TestDashboard_VariablesSelectIngresses(t *testing.T) {
	allValues := map[string]string{}
	for _, variable := range readDashboard(t).Templating.List {
		allValues[variable.Name] = variable.AllValue
	}
	selectors := regexp.MustCompile(`holdfast_agent_ingress_(requests|latency|shed|closed)[^}]*`)
	for _, label := range []string{"ingress_namespace", "ingress"} {
		if allValues[label] != ".*" {
			t.Errorf("there is no variable %s that can select all values", label)
		}
		for _, p := range panels(t) {
			for _, selector := range selectors.FindAllString(fmt.Sprint(p.Targets), -1) {
				if !strings.Contains(selector, label+`=~"$`+label+`"`) {
					t.Errorf("panel %q ignores the variable %s", p.Title, label)
				}
			}
		}
	}
}

// TestDashboard_UsesDeclaredMetrics checks that some binary declares every metric that the
// dashboard queries. The tests in test/library check HAProxy's own metrics.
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

func TestDashboard_PanelsDoNotOverlap(t *testing.T) {
	placed := map[string]image.Rectangle{}
	for _, p := range panels(t) {
		area := image.Rect(0, 0, p.GridPos.W, p.GridPos.H).Add(image.Pt(p.GridPos.X, p.GridPos.Y))
		for title, other := range placed {
			if area.Overlaps(other) {
				t.Errorf("panel %q overlaps %q", p.Title, title)
			}
		}
		placed[p.Title] = area
	}
}

// A tile without data has the color of its first threshold, and a tile with a range query keeps
// showing a series that has ended.
func TestDashboard_IsGreenOnlyWhileReady(t *testing.T) {
	for _, p := range panels(t) {
		if p.Type != "stat" {
			continue
		}
		steps := p.FieldConfig.Defaults.Thresholds.Steps
		if len(steps) == 0 || !p.Targets[0].Instant {
			t.Errorf("tile %q needs thresholds and an instant query", p.Title)
		}
		for _, step := range steps {
			isReady := p.Title == "Ready" && step.Value != nil && *step.Value == float64(p.valueOf("Yes"))
			if strings.Contains(step.Color, "green") && !isReady {
				t.Errorf("tile %q can be green while the fleet is not Ready", p.Title)
			}
		}
	}
}

// valueOf returns the value that the panel displays as text, or -1.
func (p *panel) valueOf(text string) int {
	for _, mapping := range p.FieldConfig.Defaults.Mappings {
		for value, option := range mapping.Options {
			if option.Text == text {
				return value
			}
		}
	}
	return -1
}

// TestDashboard_TilesShowVerdicts evaluates the queries of the verdict tiles with promtool.
func TestDashboard_TilesShowVerdicts(t *testing.T) {
	promtool := requires.Program(t, "promtool")
	type object = map[string]any
	fleets := []struct {
		namespace string
		// replicas has the status and reason that each API server reports.
		replicas []string
		want     string
	}{
		{"healthy", []string{"True Ready", "True Ready"}, "Yes"},
		{"frozen", []string{"False IntentNotRecorded"}, "No"},
		{"disputed", []string{"True Ready", "False NoReadyProxy"}, "No"},
		{"silent", []string{"Unknown ReportMissing"}, "Unknown"},
		{"haptic", []string{"Unknown NotReported"}, "Not reported"},
		{"unserved", nil, "Unknown"},
	}
	byTitle := map[string]panel{}
	for _, p := range panels(t) {
		byTitle[p.Title] = p
	}
	var tests []object
	for _, condition := range []string{"Ready", "Rendering", "Serving", "Recoverable"} {
		p, found := byTitle[condition]
		if !found {
			t.Fatalf("there is no panel %q", condition)
		}
		var series, want []object
		for _, fleet := range fleets {
			series = append(series, object{"values": "1", "series": fmt.Sprintf("holdfast_controller_leading{namespace=%q}", fleet.namespace)})
			labels := fmt.Sprintf("template_namespace=%q", fleet.namespace)
			if len(fleet.replicas) > 0 {
				labels += `,template="web"`
			}
			for pod, verdict := range fleet.replicas {
				status, reason, _ := strings.Cut(verdict, " ")
				name := fmt.Sprintf(`holdfast_apiserver_intent_condition{%s,pod="%d",condition=%q,status=%q,reason=%q}`, labels, pod, condition, status, reason)
				series = append(series, object{"values": "1", "series": name})
			}
			want = append(want, object{"labels": "{" + labels + "}", "value": p.valueOf(fleet.want)})
		}
		query := object{"expr": strings.ReplaceAll(p.Targets[0].Expr, "$namespace", ".*"), "exp_samples": want}
		tests = append(tests, object{"interval": "1m", "input_series": series, "promql_expr_test": []object{query}})
	}
	raw, err := yaml.Marshal(object{"tests": tests})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "tests.yaml")
	if err := os.WriteFile(file, raw, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", file).CombinedOutput(); err != nil {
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
