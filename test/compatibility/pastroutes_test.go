package compatibility

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/cli/commands/routelist"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/logapi"
)

// The objects are those of freeze/ingress.yaml and freeze/gateway.yaml. freeze.sh removes the allow list of shop/opened.
func TestChangeLog_TellsWhatWasPublic(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		stored, fleet := openLog(t, release)
		logs, err := changes.ReadLogs(t.Context(), logapi.OfStore(t, fleetName, stored).Cluster, "")
		must(t, err)

		records := slices.DeleteFunc(stored.Records(fleet), func(r *views.ChangeRecord) bool { return r.Status.Content == nil })
		whole := changes.Period{From: records[0].Status.Time.Time, Until: records[len(records)-1].Status.Time.Time}
		now := whole.Until.Add(time.Hour)
		want := map[string]views.Access{
			"blog/web": views.AccessPublic, "shop/web": views.AccessPublic, "shop/canary": views.AccessPublic, "shop/held": views.AccessPublic,
			"shop/office": views.AccessRestricted, "shop/opened": views.AccessRestricted,
			"shop/staff": views.AccessAuthenticated, "shop/portal": views.AccessAuthenticated, "shop/closed": views.AccessNone,
		}

		first, err := routelist.ReadAt(t.Context(), logs, whole.From.Format(time.RFC3339Nano), now)
		must(t, err)
		expectPast(t, release, first, want)

		for _, name := range []string{"shop/opened", "blog/delta", "apps/httproute:web", "apps/grpcroute:greeter", "apps/tlsroute:vault", "team/httproute:news"} {
			want[name] = views.AccessPublic
		}

		period, err := routelist.ReadPeriod(t.Context(), logs, whole, now)
		must(t, err)
		expectPast(t, release, period, want)
	})
}

// expectPast compares the access of the objects that all releases have frozen.
func expectPast(t *testing.T, release string, past *routelist.Past, want map[string]views.Access) {
	t.Helper()
	got := map[string]views.Access{}
	for _, v := range past.Routes {
		if name := v.Namespace + "/" + v.Name; want[name] != "" {
			got[name] = v.Status.Access
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("access (-want +got):\n%s", diff)
	}

	var text strings.Builder
	must(t, routelist.PrintPast(&text, past.Routes, "json"))
	if strings.Contains(text.String(), "$2b$") || strings.Contains(text.String(), "PRIVATE KEY") {
		t.Errorf("the output has a password or a key:\n%s", &text)
	}

	warnsOfTemplate := strings.Contains(strings.Join(past.Warnings, "\n"), "whether the template was a custom one")
	if lacksTemplate := slices.Contains([]string{"v0.1.0", "v0.2.0"}, filepath.Base(release)); warnsOfTemplate != lacksTemplate {
		t.Errorf("warnings = %q, want one about the kind of template only if the release did not record it", past.Warnings)
	}
}
