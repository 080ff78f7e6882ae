package inventory

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// The file is a stored annotation of the report Lease. Never regenerate it.
func TestIntentView_ReadsStoredReport(t *testing.T) {
	raw, err := os.ReadFile("testdata/report.json")
	if err != nil {
		t.Fatal(err)
	}
	stored := strings.TrimSpace(string(raw))
	report := fleetstatus.Decode(stored)
	if diff := cmp.Diff(stored, report.Encode()); diff != "" {
		t.Fatalf("report after decoding and encoding (-want +got):\n%s", diff)
	}
	f := newTestFleet()
	f.Leases.Report = report
	status := f.status()

	var inputs []views.InputReference
	for i, held := range status.Held {
		inputs = append(inputs, held.Input)
		if got, want := held.Input.String(), report.Held[i].Input; got != want {
			t.Errorf("String() = %q, want %q", got, want)
		}
	}
	wantInputs := []views.InputReference{
		{Type: views.InputTemplate},
		{Type: views.InputObject, Resource: "ingresses", Namespace: "shop", Name: "web"},
		{Type: views.InputObject, Resource: "namespaces", Name: "shop"},
		{Type: views.InputHTTPResource, Name: "blocklist"},
		{Type: views.InputObject, Resource: "template", Namespace: "shop", Name: "template"},
	}
	if diff := cmp.Diff(wantInputs, inputs); diff != "" {
		t.Errorf("held inputs (-want +got):\n%s", diff)
	}
	wantPods := []views.IgnoredPod{
		{Name: "and", Message: "behind the intent"},
		{Name: "p2", Message: "HAProxy never started: cannot pull image a (b)"},
	}
	if diff := cmp.Diff(wantPods, status.IgnoredPods); diff != "" {
		t.Errorf("ignored pods (-want +got):\n%s", diff)
	}
	if status.OmittedIgnoredPods != 3 {
		t.Errorf("omittedIgnoredPods = %d, want 3", status.OmittedIgnoredPods)
	}
}

func TestIntentView_DropsValuesOutsideEnums(t *testing.T) {
	f := newTestFleet()
	f.Template.Pin = "current"
	f.report.Pin = fleetstatus.Pin{Value: "current", State: "Other"}
	f.report.Source = "Other"
	f.report.Pods[0].State = "Other"
	s := f.status()
	if s.Pin.State != views.PinPending || s.StartFrom != "" || s.Proxies.Pods[0].State != "" {
		t.Errorf("pin %q, startFrom %q and pod %q; want Pending and two empty values", s.Pin.State, s.StartFrom, s.Proxies.Pods[0].State)
	}
}
