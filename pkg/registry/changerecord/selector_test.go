package changerecord

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/fields"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestPeriodSelector(t *testing.T) {
	noon := views.Since(time.Date(2026, 3, 1, 13, 0, 0, 5e8, time.FixedZone("CET", 3600)))
	for _, tc := range []struct {
		selector, time, changeType string
		want                       bool
	}{
		{"status.time=" + noon, "2026-03-01T11:59:59Z", "Deployed", false},
		{"status.time=" + noon, "2026-03-01T12:00:00Z", "Deployed", true},
		{"status.time=" + noon, "2027-01-01T00:00:00Z", "Deployed", true},
		{"status.time=" + noon, "2020-01-01T00:00:00Z", "Unverified", true},
		{"status.time!=" + noon, "2026-03-01T11:59:59Z", "Deployed", true},
		{"status.time!=" + noon, "2026-03-01T12:00:00Z", "Deployed", false},
		{"status.type=Gap,status.time=" + noon, "2026-03-01T12:00:00Z", "Deployed", false},
		{"status.type!=Gap,status.time=" + noon, "2026-03-01T12:00:00Z", "Deployed", true},
	} {
		record := fields.Set{views.FieldTime: tc.time, views.FieldType: tc.changeType}
		if got := (periodSelector{fields.ParseSelectorOrDie(tc.selector)}).Matches(record); got != tc.want {
			t.Errorf("%s matches %v: %t, want %t", tc.selector, record, got, tc.want)
		}
	}
}
