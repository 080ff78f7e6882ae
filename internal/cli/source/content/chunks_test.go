package content_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/source/content"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

func TestChunks_AreNoChange(t *testing.T) {
	const path = "maps/large.map"
	rows := []byte(strings.Repeat("key "+strings.Repeat("v", 1000)+"\n", 1100))
	full := clitest.Unpacked(t, "shop.example", append(clitest.Certificates(t, 1), checkpoint.NewArtifact(checkpoint.Map, path, rows)))
	full.Plan.Maps[path] = plan.Map{Path: path, Entries: plan.MapEntries(rows)}
	if _, err := full.Plan.AssignID(); err != nil {
		t.Fatal(err)
	}

	standard, standardErr := pack.Pack(full, 1, nil)
	large, err := pack.PackLarge(full, 1, nil)
	if standardErr != nil || err != nil {
		t.Fatal(standardErr, err)
	}

	e := clitest.Of(t, standard.Stored(), large.Stored())
	for _, denied := range [][]string{nil, clitest.DeniedToAuditor} {
		report := contentsAs(t, e.WithAPI(t), denied)
		if patch := compare.Checkpoints(restored(t, report, e.Predecessor.Name), restored(t, report, e.Newest.Name)); patch != "" {
			t.Errorf("without %v, the diff is:\n%.500s", denied, patch)
		}
		if got, err := content.File(t.Context(), report, e.Newest.Name, path); err != nil || !bytes.Equal(rows, got) {
			t.Errorf("without %v, File() = %d bytes, %v, want %d bytes", denied, len(got), err, len(rows))
		}
	}

	// A viewer gets each chunk from the aggregated API, whose fake responds with the path.
	const want = "text of " + path + ".holdfast-chunk-000text of " + path + ".holdfast-chunk-001text of " + path + ".holdfast-chunk-002"
	viewed := restored(t, contentsAs(t, e.WithAPI(t), clitest.DeniedToViewer), e.Newest.Name).Output.Artifacts
	if !slices.ContainsFunc(viewed, func(a checkpoint.Artifact) bool { return a.Path == path && string(a.Content) == want }) {
		t.Errorf("a viewer does not get the chunks of %s as one file", path)
	}

	report := e.Report(t)
	clitest.WantHealthy(t, report)
	if changes := planChanges(t, e, report); changes != nil {
		t.Errorf("the plans differ: %v", changes)
	}

	export := func(cfg *v1alpha1.HAProxyCfg) map[string]string {
		files, _ := report.Input.VerifiedFiles(find(t, report, cfg), true)
		checksums := map[string]string{}
		for _, f := range files {
			checksums[f.Path] = f.Checksum
		}
		return checksums
	}
	if diff := cmp.Diff(export(e.Predecessor), export(e.Newest)); diff != "" {
		t.Errorf("the export (-standard +large):\n%s", diff)
	}
}
