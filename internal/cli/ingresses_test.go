package cli

import (
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/plan"
)

func TestIngresses_FromFiles(t *testing.T) {
	e := newFixture(t,
		artifact(checkpoint.General, plan.OutcomesPath, "{}\nshop admin uid digest 1\n"),
		artifact(checkpoint.General, "files/certificates.txt", "ssl/shop_example.pem shop.example\n"),
		artifact(checkpoint.Map, "maps/prefix.map", "shop.example/ shop_web_80|shop|admin|web|id|,allowlist,\n"),
		artifact(checkpoint.Map, "maps/sources.map", "id|allow|4:00001010 pass\n"),
		artifact(checkpoint.Map, "maps/exact.map", ""), artifact(checkpoint.Map, "maps/settings.map", ""))
	e.report = nil
	for name, report := range map[string]*Report{"backup": mustVerify(t, e.yaml(t)), "export": verifyDirectory(t, writeExport(t, exportOf(t, e, e.newest.Name, false), "export"))} {
		all, err := report.Ingresses()
		if err != nil || len(all) != 1 || !MayExpireBy(all[0], exportedAt) {
			t.Fatalf("%s: got %v and %v, want one Ingress whose certificate may expire", name, all, err)
		}
		var table, page strings.Builder
		err = (&Printer{Out: &table, Format: "table"}).PrintIngresses(all, exportedAt)
		if got := strings.Join(strings.Fields(table.String()), " "); err != nil || !strings.HasSuffix(got, "shop admin edge/web Served Restricted CertificateUnread") {
			t.Errorf("%s: got the table %q and %v", name, got, err)
		}
		if err := NewStatus(report).WriteHTML(&page, exportedAt); err != nil || !strings.Contains(page.String(), "shop/admin</th><td>Served</td><td>Restricted") {
			t.Errorf("%s: the report lacks the Ingress: %v", name, err)
		}
	}
	e.newest.Spec.Content += "#"
	if all, err := mustVerify(t, e.yaml(t)).Ingresses(); err == nil || len(all) > 0 {
		t.Errorf("got %v from a damaged checkpoint, want an error", all)
	}
}
