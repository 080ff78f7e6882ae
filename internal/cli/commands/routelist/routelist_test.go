package routelist_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/cli/commands/export"
	"github.com/holdfast-project/holdfast/internal/cli/commands/routelist"
	"github.com/holdfast-project/holdfast/internal/cli/commands/status"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

func TestIngresses_FromFiles(t *testing.T) {
	e := clitest.New(t,
		clitest.Artifact(checkpoint.General, plan.OutcomesPath, "{}\nshop admin uid digest 1\n"),
		clitest.Artifact(checkpoint.General, "files/certificates.txt", "ssl/shop_example.pem shop.example\n"),
		clitest.Artifact(checkpoint.Map, "maps/prefix.map", "shop.example/ shop_web_80|shop|admin|web|id|,allowlist,\n"),
		clitest.Artifact(checkpoint.Map, "maps/sources.map", "id|allow|4:00001010 pass\n"),
		clitest.Artifact(checkpoint.Map, "maps/exact.map", ""), clitest.Artifact(checkpoint.Map, "maps/settings.map", ""))
	x, err := export.New(e.Report(t), export.Settings{Checkpoint: e.Newest.Name})
	if err != nil {
		t.Fatal(err)
	}
	exported := filepath.Join(t.TempDir(), "export")
	if err := x.Write(t.Context(), exported); err != nil {
		t.Fatal(err)
	}
	for name, report := range map[string]*source.Report{"backup": e.Report(t), "export": clitest.VerifyPath(t, exported)} {
		all, err := source.ServedRoutesOf(report)
		if err != nil || len(all) != 1 || !routelist.MayExpireBy(all[0], clitest.Created.Time) {
			t.Fatalf("%s: got %v and %v, want one Ingress whose certificate may expire", name, all, err)
		}
		var table, page strings.Builder
		err = routelist.Print(&table, all, "table", clitest.Created.Time)
		if got := strings.Join(strings.Fields(table.String()), " "); err != nil || !strings.HasSuffix(got, "shop admin edge/web Served Restricted CertificateUnread shop.example") {
			t.Errorf("%s: got the table %q and %v", name, got, err)
		}
		if err := status.New(report).WriteHTML(&page, clitest.Created.Time); err != nil || !strings.Contains(page.String(), "shop/admin</th><td>Served</td><td>Restricted") {
			t.Errorf("%s: the report lacks the Ingress: %v", name, err)
		}
	}
	e.Newest.Spec.Content += "#"
	if all, err := source.ServedRoutesOf(e.Report(t)); err == nil || len(all) > 0 {
		t.Errorf("got %v from a damaged checkpoint, want an error", all)
	}
}

func TestPrint_WideTableHasHostsOnce(t *testing.T) {
	var table strings.Builder
	if err := routelist.Print(&table, []*views.ServedRoute{{}}, "wide", clitest.Created.Time); err != nil || strings.Count(table.String(), "HOSTS") != 1 {
		t.Errorf("got the table %q and %v, want one column of hosts", table.String(), err)
	}
}
