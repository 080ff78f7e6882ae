//go:build integration

package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	stored "github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
	"github.com/holdfast-project/holdfast/test/framework/publishtest"
)

const (
	roundTrip = "roundtrip"
	// compressionThreshold is low enough that the long files are stored compressed, while the
	// short files are not.
	compressionThreshold = 200
)

// TestRoundTrip_EveryFileFamilyVerifies stores a file of every family with the real publisher, and
// verifies the checkpoint through the API and offline. The demo's template covers only three
// families.
func TestRoundTrip_EveryFileFamilyVerifies(t *testing.T) {
	effort.Require(t, effort.Nightly)
	template, clients := createTemplate(t)
	o := outputWithEveryFamily(t)
	intent := fencing.Intent{UID: string(template.UID), Epoch: 1, PlanID: o.Plan.ID, Checksum: o.Checksum()}
	publishtest.Store(t, publish.Settings{
		Template:             checkpoint.TemplateRef{Namespace: fleet, Name: roundTrip, UID: string(template.UID)},
		CompressionThreshold: compressionThreshold,
	}, clients, intent, o)

	var found *views.RetainedCheckpoint
	eventually(t, "the API shows the checkpoint, promoted, acknowledged and verified", func(ctx context.Context) error {
		items, err := checkpoints(ctx)
		if err != nil {
			return err
		}
		for i := range items {
			if found = &items[i]; found.Status.Template.Name == roundTrip {
				return errors.Join(
					owncluster.CheckCondition(found.Status.Conditions, views.ConditionVerified, metav1.ConditionTrue),
					owncluster.CheckCondition(found.Status.Conditions, views.ConditionPromoted, metav1.ConditionTrue),
					owncluster.CheckCondition(found.Status.Conditions, views.ConditionAcknowledged, metav1.ConditionTrue))
			}
		}
		return fmt.Errorf("none of %d checkpoints belongs to template %s", len(items), roundTrip)
	})
	complete, err := completeCheckpoint(t.Context(), fleet, found.Name)
	if err != nil {
		t.Fatal(err)
	}

	want := map[string]string{}
	got := map[string]string{}
	for _, a := range o.Artifacts {
		want[a.Path] = a.Family.String() + " " + checkpoint.FileChecksum(a.Content)
	}
	for _, a := range complete.Status.StoredFiles {
		got[a.Path] = string(a.Family) + " " + a.Checksum
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("artifacts (-published +shown):\n%s", diff)
	}

	file := exportMatchingAPI(t)
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, form := range []string{"\n    empty: true\n", "\n    compressed: true\n", "\n      haproxy-haptic.org/compressed: \"true\"\n", "\n    caFile: true\n"} {
		if !strings.Contains(string(raw), form) {
			t.Errorf("the export has no object with %q", strings.TrimSpace(form))
		}
	}
	if rows := verifyFile(t, file, "name").stdout; !strings.Contains(rows, found.Name) {
		t.Errorf("the offline verifier does not list %s:\n%s", found.Name, rows)
	}
}

// createTemplate creates a template that has no controller and selects no pods.
func createTemplate(t *testing.T) (*stored.HAProxyTemplateConfig, publish.Clients) {
	t.Helper()
	config := realConfig(t)
	haptic := versioned.NewForConfigOrDie(config)
	template, err := haptic.HapticV1alpha1().HAProxyTemplateConfigs(fleet).Create(t.Context(), &stored.HAProxyTemplateConfig{
		ObjectMeta: metav1.ObjectMeta{Namespace: fleet, Name: roundTrip},
		Spec: stored.HAProxyTemplateConfigSpec{
			PodSelector:   stored.PodSelector{MatchLabels: map[string]string{"app.kubernetes.io/name": "nothing-has-this"}},
			HAProxyConfig: stored.Template{Template: "global\n"},
		},
	}, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { deleteTemplate(t) })
	return template, publish.NewClients(haptic, kubernetes.NewForConfigOrDie(config), fleet)
}

// deleteTemplate deletes the template and waits until its stored objects and views are gone,
// because other tests count them.
func deleteTemplate(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), settleTimeout)
	defer cancel()
	if _, err := tryKube(ctx, "-n", fleet, "delete", "htplcfg", roundTrip, "--cascade=foreground", "--timeout=60s"); err != nil {
		t.Error(err)
	}
	for {
		left, err := tryKube(ctx, "get", "rckpt,deploymentintents", "-n", fleet, "-o", "name")
		if err == nil && !strings.Contains(left, roundTrip) {
			return
		}
		if ctx.Err() != nil {
			t.Errorf("views of a deleted template are left: %s, %v", left, err)
			return
		}
	}
}

// outputWithEveryFamily returns an output with a file of each family, including uncompressed,
// compressed and empty files.
func outputWithEveryFamily(t *testing.T) *checkpoint.Output {
	t.Helper()
	long := func(line string) string { return strings.Repeat(line+"\n", 20) }
	configuration := "global\n    log stdout format raw local0\n" + long("# a configuration that is worth compressing")
	o := &checkpoint.Output{
		ConfigurationPath: "/etc/haproxy/haproxy.cfg", Configuration: []byte(configuration),
		Backends: map[string]checkpoint.BackendText{},
	}
	add := func(family checkpoint.Family, file, content string) {
		d := checkpoint.Descriptor{Family: family, Path: "/etc/haproxy/" + file, RuntimePath: file, Name: filepath.Base(file)}
		if family == checkpoint.Map {
			d.Name = d.Path
		}
		o.Artifacts = append(o.Artifacts, checkpoint.Artifact{Descriptor: d, Content: []byte(content)})
	}
	add(checkpoint.Map, "maps/long.map", long("shop.example backend-of-the-shop"))
	add(checkpoint.Map, "maps/none.map", "")
	add(checkpoint.General, "general/503.http", "HTTP/1.0 503 Service Unavailable\r\n\r\n")
	add(checkpoint.General, "general/empty.http", "")
	add(checkpoint.Certificate, "ssl/site.pem", "a certificate with its key would stand here\n")
	add(checkpoint.CA, "ssl/clients-ca.pem", long("a CA that signs clients would stand here"))
	add(checkpoint.CRTList, "ssl/list.txt", "/etc/haproxy/ssl/site.pem site.example\n")
	add(checkpoint.GeneralCA, "general/bundle.pem", "a bundle would stand here\n")
	o.SortArtifacts()

	file := func(path, kind string, content []byte) plan.File {
		return plan.File{Path: path, Kind: kind, Digest: plan.Digest(content), Size: int64(len(content))}
	}
	o.Plan = &plan.Plan{
		SchemaVersion: plan.SchemaVersion,
		Sections:      []plan.Section{{Kind: plan.SectionCore, TextDigest: plan.DigestString(configuration), Length: int64(len(configuration))}},
		Backends:      map[string]plan.Backend{}, Profiles: map[string]plan.Profile{}, Maps: map[string]plan.Map{},
		Files: []plan.File{file(plan.ConfigPath, plan.FileConfig, o.Configuration)},
	}
	for _, a := range o.Artifacts {
		o.Plan.Files = append(o.Plan.Files, file(a.RuntimePath, a.Family.FileKind(), a.Content))
		if a.Family == checkpoint.Map {
			o.Plan.Maps[a.RuntimePath] = plan.Map{Path: a.RuntimePath, Entries: plan.MapEntries(a.Content)}
		}
	}
	var err error
	o.Plan.ID, err = o.Plan.ComputeID()
	if err != nil {
		t.Fatal(err)
	}
	return o
}
