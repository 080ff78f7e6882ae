//go:build integration

package aggregation

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

var update = flag.Bool("update", false, "rewrite the golden files in testdata")

// pendingTimeout is how long an unpromoted checkpoint is Pending with the default publish interval.
const pendingTimeout = 20 * time.Second

// kubectlCommands maps the name of a golden file to the kubectl arguments that produce it.
var kubectlCommands = map[string]string{
	"get":                "get rckpt -n edge",
	"get-wide":           "get rckpt -n edge -o wide",
	"get-all":            "get rckpt -A",
	"get-category":       "get holdfast -n edge",
	"get-sorted":         "get rckpt -n edge --sort-by=.metadata.creationTimestamp",
	"get-labelled":       "get rckpt -n edge -l haproxy-haptic.org/template-config=web",
	"get-labels":         "get rckpt -n edge --show-labels",
	"get-name":           "get rckpt -n edge -o name",
	"get-json":           "get rckpt -n edge -o json",
	"get-yaml":           "get rckpt -n edge -o yaml",
	"get-jsonpath":       `get rckpt -n edge -o jsonpath={range.items[*]}{.status.checksum}={.status.conditions[?(@.type=="Verified")].reason}{"\n"}{end}`,
	"describe":           "describe rckpt -n edge --show-events=false", // the default for several objects depends on the version of kubectl
	"explain":            "explain rckpt",
	"explain-recursive":  "explain rckpt --recursive",
	"explain-status":     "explain rckpt.status",
	"explain-files":      "explain rckpt.status.storedFiles",
	"intent-describe":    "describe dintent -n edge",
	"intent-get":         "get dintent -n edge",
	"intent-wide":        "get dintent -n edge -o wide",
	"intent-yaml":        "get dintent -n edge -o yaml",
	"intent-explain":     "explain dintent",
	"intent-explain-all": "explain dintent --recursive",
}

// TestKubectl_Output compares kubectl's output in every format with golden files, so that
// user-visible changes show up in code review.
//
// See kubernetes-sigs/apiserver-builder-alpha#480 and kubernetes/kubectl#903.
func TestKubectl_Output(t *testing.T) {
	serve(t, "")
	sound, soundMap := storeCheckpoint(t, "sound")
	// Creation times have a resolution of one second, and the sorted list needs two different ones.
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
	damaged, damagedMap := storeCheckpoint(t, "damaged")
	tamper(t, damagedMap, "tampered 1\n")
	eventually(t, "both checkpoints have a verdict", settleTimeout, verdicts(map[string]string{sound: "Verified", damaged: "ContentModified"}))
	eventually(t, "the unpromoted checkpoint is overdue", pendingTimeout+settleTimeout, func(ctx context.Context) error {
		pending, err := tryKube(ctx, "get", "rckpt", "-n", edge, "--field-selector=status.state=Pending", "-o", "name")
		if err == nil && pending != "" {
			err = fmt.Errorf("still Pending: %s", pending)
		}
		return err
	})
	eventually(t, "the OpenAPI schema is served", openAPITimeout, func(ctx context.Context) error {
		_, err := tryKube(ctx, "explain", "rckpt")
		return err
	})
	names := strings.NewReplacer(soundMap, "MAP-OF-SOUND", damagedMap, "MAP-OF-DAMAGED", string(templateUID(t, edge)), "UID-OF-TEMPLATE")
	for name, args := range kubectlCommands {
		t.Run(name, func(t *testing.T) {
			got := normalize(names.Replace(kube(t, strings.Split(args, " ")...)))
			if strings.Contains(got, "<unknown>") || strings.Contains(got, "<no description>") || strings.Contains(got, "<empty>") {
				t.Errorf("kubectl %s printed a placeholder for missing data:\n%s", args, got)
			}
			compareGolden(t, filepath.Join("testdata", name+".txt"), got)
		})
	}
	t.Run("creationTimestamp matches the stored object", func(t *testing.T) {
		const made = "jsonpath={.metadata.creationTimestamp}"
		if view, object := kube(t, "get", "rckpt", checkpoint.ViewName(sound), "-n", edge, "-o", made), kube(t, "get", "hpcfg", sound, "-n", edge, "-o", made); view != object || view == "" {
			t.Errorf("creationTimestamp of the view is %q, want the stored object's %q", view, object)
		}
	})
	t.Run("an empty list prints the standard kubectl message", func(t *testing.T) {
		out, err := owncluster.Command(t.Context(), "kubectl", "get", "rckpt", "-n", edge, "-l", "no=thing").CombinedOutput()
		if err != nil || string(out) != "No resources found in edge namespace.\n" {
			t.Errorf("%v: %s", err, out)
		}
	})
	t.Run("the plugin prints the same rows from a file", func(t *testing.T) {
		file := owncluster.TempFile(t, "edge.yaml", []byte(kube(t, "get", "htplcfg,hpcfg,hpmap,leases", "-n", edge, "-o", "yaml")))
		offline, err := owncluster.Command(t.Context(), "kubectl-retained", "verify", "-f", file).Output() // it finds the damage
		headerAndNames := func(output string) []string {
			table, _, _ := strings.Cut(output, "\n\n")
			header, rows, _ := strings.Cut(table, "\n")
			cells := strings.Fields(header)
			for row := range strings.Lines(rows) {
				cells = append(cells, strings.Fields(row)[0])
			}
			return cells
		}
		if diff := cmp.Diff(headerAndNames(kube(t, "get", "rckpt", "-n", edge)), headerAndNames(string(offline))); diff != "" {
			t.Errorf("%v; table (-server +plugin):\n%s", err, diff)
		}
	})
	t.Run("the config subresource explains how to read it", func(t *testing.T) {
		out, err := owncluster.Command(t.Context(), "kubectl", "get", "rckpt", checkpoint.ViewName(sound), "-n", edge, "--subresource=config").CombinedOutput()
		if err == nil || !strings.Contains(string(out), "kubectl retained config") {
			t.Errorf("%v: %s", err, out)
		}
	})
	t.Run("a watch prints changes under a single header", func(t *testing.T) { checkWatchOutput(t, checkpoint.ViewName(damaged), damagedMap) })
}

// verdicts returns a check that passes when the checkpoints' Verified conditions have the given
// reasons, keyed by stored name.
func verdicts(want map[string]string) func(ctx context.Context) error {
	return func(ctx context.Context) error {
		out, err := tryKube(ctx, "get", "rckpt", "-n", edge, "-o", `jsonpath={range .items[*]}{.status.storedName} {.status.conditions[?(@.type=="Verified")].reason}{"\n"}{end}`)
		got := map[string]string{}
		for line := range strings.Lines(out) {
			name, verdict, _ := strings.Cut(strings.TrimSpace(line), " ")
			got[name] = verdict
		}
		if diff := cmp.Diff(want, got); err == nil && diff != "" {
			err = fmt.Errorf("verdicts (-want +got):\n%s", diff)
		}
		return err
	}
}

// tamper overwrites the entries of an HAProxyMapFile.
func tamper(t *testing.T, name, entries string) {
	t.Helper()
	patch := fmt.Appendf(nil, `{"spec":{"entries":%q}}`, entries)
	if _, err := hapticClient(t).HAProxyMapFiles(edge).Patch(t.Context(), name, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
		t.Fatal(err)
	}
}

// volatilePatterns match output that differs between runs, and give the placeholder for each.
var volatilePatterns = []struct {
	pattern *regexp.Regexp
	shown   string
}{
	{regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}`), "UID"},
	{regexp.MustCompile(`20\d\d-\d\d-\d\dT\d\d:\d\d:\d\dZ`), "TIME"},
	{regexp.MustCompile(`([rR]esource ?[vV]ersion"?: +"?)\d+`), "${1}VERSION"},
	// Normalize the padding after an age too, because it depends on the number of digits.
	{regexp.MustCompile(`\b(\d+m\d+s|\d+[ms]) +`), "AGE   "},
	{regexp.MustCompile(`(?m)\b(\d+m\d+s|\d+[ms])$`), "AGE"},
	{regexp.MustCompile(`\bAGE +`), "AGE   "},
}

func normalize(text string) string {
	for _, c := range volatilePatterns {
		text = c.pattern.ReplaceAllString(text, c.shown)
	}
	return text
}

func compareGolden(t *testing.T, file, got string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", file, diff)
	}
}

// checkWatchOutput repairs and then damages a checkpoint while "kubectl get -w" is running.
func checkWatchOutput(t *testing.T, name, file string) {
	ctx, cancel := context.WithCancel(t.Context())
	cmd := owncluster.Command(ctx, "kubectl", "get", "rckpt", name, "-n", edge, "-w", "-o", "wide", "--show-labels")
	printed := &logBuffer{}
	cmd.Stdout = printed
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { cancel(); _ = cmd.Wait() }() // always reports that kubectl was killed
	// kubectl writes a row cell by cell, so the output can end in the middle of one.
	completeLines := func() []string {
		text := printed.String()
		end := max(0, strings.LastIndex(text, "\n"))
		return strings.Split(text[:end], "\n")
	}
	awaitLast := func(verdict string) {
		eventually(t, "the last line shows "+verdict, settleTimeout, func(context.Context) error {
			lines := completeLines()
			if !slices.Contains(strings.Fields(lines[len(lines)-1]), verdict) {
				return fmt.Errorf("the output is:\n%s", printed)
			}
			return nil
		})
	}
	awaitLast("ContentModified")
	tamper(t, file, "damaged.example web\n")
	awaitLast("NotPromoted")
	tamper(t, file, "tampered 1\n")
	awaitLast("ContentModified")
	lines := completeLines()
	const emptyCells = 2 // The checkpoint has neither a change nor a time of replacement.
	columns := len(strings.Fields(strings.Replace(lines[0], "STORED NAME", "STORED-NAME", 1))) - emptyCells
	for i, line := range lines {
		if i > 0 && len(strings.Fields(line)) != columns || (i == 0) != strings.HasPrefix(line, "NAME ") {
			t.Errorf("line %d breaks the layout of one header followed by rows with the same columns:\n%s", i, printed)
		}
	}
}
