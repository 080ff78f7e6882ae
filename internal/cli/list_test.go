package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// withViews returns the fixture's stored objects and its checkpoint views. The views have a marker
// PlanID so that tests can tell where a result came from.
func withViews(t *testing.T, e *fixture) []runtime.Object {
	t.Helper()
	objects := e.stored()
	report := mustVerify(t, e.yaml(t))
	for i := range report.Checkpoints {
		v := report.Checkpoints[i].View.DeepCopy()
		v.SetGroupVersionKind(views.SchemeGroupVersion.WithKind("RetainedCheckpoint"))
		v.Status.PlanID = "from-the-api"
		objects = append(objects, v)
	}
	return objects
}

func TestList_FallsBackToStoredObjects(t *testing.T) {
	tests := []struct {
		name   string
		code   int
		stored bool
		fails  string
	}{
		{name: "API is available"},
		{name: "API is unavailable", code: http.StatusServiceUnavailable, stored: true},
		{name: "API is not installed", code: http.StatusNotFound, stored: true},
		{name: "API returns an internal error", code: http.StatusInternalServerError, stored: true},
		{name: "API returns Forbidden", code: http.StatusForbidden, fails: "listing retainedcheckpoints (requires the retained-viewer role): injected error"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			e := newFixture(t)
			s := &viewServer{fakeAPIServer: fakeAPIServer{t: t, objects: e.stored(), failures: map[string]int{}}, views: withViews(t, e), code: tc.code}
			apiErr := clusterOf(t, s, namespace).ProbeAggregatedAPI(t.Context())
			if down := tc.code >= http.StatusInternalServerError; (apiErr != nil) != down {
				t.Errorf("ProbeAggregatedAPI() = %v, want an error: %t", apiErr, down)
			}
			report, err := clusterOf(t, s, namespace).List(t.Context())
			if tc.fails != "" {
				if err == nil || !strings.Contains(err.Error(), tc.fails) {
					t.Errorf("List() error = %v", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if (report.APIError != nil) != tc.stored || len(report.Checkpoints) != 2 {
				t.Fatalf("%d checkpoints, APIError: %v", len(report.Checkpoints), report.APIError)
			}
			if served := report.Checkpoints[0].View.Status.PlanID == "from-the-api"; served == tc.stored {
				t.Errorf("result came from the aggregated API: %t", served)
			}
			if tc.stored == (len(s.requests) == 0) {
				t.Errorf("requests for stored objects: %v", s.requests)
			}
		})
	}
}

// viewServer adds a fake aggregated API to fakeAPIServer. If code is set, that API fails with it.
type viewServer struct {
	fakeAPIServer
	views   []runtime.Object
	intents []views.DeploymentIntent
	code    int
	// configCode, if set, is the HTTP status code that the config subresource fails with.
	configCode int
}

func (s *viewServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !strings.Contains(r.URL.Path, views.GroupName) {
		s.fakeAPIServer.ServeHTTP(w, r)
		return
	}
	if s.code != 0 {
		s.status(w, s.code)
		return
	}
	if strings.HasSuffix(r.URL.Path, "/config") {
		if s.configCode != 0 {
			s.status(w, s.configCode)
			return
		}
		_, _ = fmt.Fprint(w, "text of "+r.URL.Query().Get("path"))
		return
	}
	if strings.HasSuffix(r.URL.Path, "/changerecords") {
		s.write(w, http.StatusOK, RecordList(nil))
		return
	}
	if strings.HasSuffix(r.URL.Path, "/deploymentintents") {
		s.write(w, http.StatusOK, &views.DeploymentIntentList{Items: s.intents})
		return
	}
	list := &views.RetainedCheckpointList{TypeMeta: metav1.TypeMeta{APIVersion: views.SchemeGroupVersion.String(), Kind: "RetainedCheckpointList"}}
	for _, o := range s.views {
		if v, ok := o.(*views.RetainedCheckpoint); ok {
			list.Items = append(list.Items, *v)
		}
	}
	s.write(w, http.StatusOK, list)
}

func TestPrintList_Formats(t *testing.T) {
	report := mustVerify(t, newFixture(t).yaml(t))
	newest := ""
	for i := range report.Checkpoints {
		newest = report.Checkpoints[i].View.Name
	}
	tests := []struct {
		format          string
		wantText, lacks []string
	}{
		{"table", []string{"NAMESPACE   NAME ", newest, "Recoverable", "Superseded", "7/7"}, []string{"STORED NAME"}},
		{"wide", []string{"NAMESPACE   NAME ", newest, "POSITION", "STORED NAME"}, nil},
		{"name", []string{"retainedcheckpoint.retained.haproxy-haptic.org/" + newest + "\n"}, []string{"deploymentintent"}},
		{"json", []string{`"kind": "RetainedCheckpoint"`}, []string{"DeploymentIntent"}},
		{"yaml", []string{"kind: RetainedCheckpoint"}, []string{"DeploymentIntent"}},
	}
	for _, tc := range tests {
		t.Run(tc.format, func(t *testing.T) {
			var out, errOut bytes.Buffer
			p := Printer{Out: &out, ErrOut: &errOut, Format: tc.format}
			if err := p.PrintList(report, true); err != nil {
				t.Fatal(err)
			}
			for _, want := range tc.wantText {
				if !strings.Contains(out.String(), want) {
					t.Errorf("output does not contain %q:\n%s", want, out.String())
				}
			}
			for _, no := range tc.lacks {
				if strings.Contains(out.String(), no) {
					t.Errorf("output unexpectedly contains %q:\n%s", no, out.String())
				}
			}
			if tc.format == "json" && !json.Valid(out.Bytes()) {
				t.Error("output is not valid JSON")
			}
		})
	}
}

// A user who cannot read the stored objects gets content from the config subresource. If that is
// forbidden too, the error names the role to grant.
func TestFileContent_UsesSubresourceAndNamesRequiredRole(t *testing.T) {
	e := newFixture(t)
	s := &viewServer{fakeAPIServer: fakeAPIServer{t: t, failures: map[string]int{"list haproxycfgs": http.StatusForbidden}}, views: withViews(t, e)}
	text := func(path string) ([]byte, error) {
		report, err := clusterOf(t, s, namespace).Contents(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return report.FileContent(t.Context(), e.newest.Name, path)
	}
	if text, err := text("maps/x"); err != nil || string(text) != "text of maps/x" {
		t.Errorf("%q, %v", text, err)
	}
	contents, err := clusterOf(t, s, namespace).Contents(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	was, err := contents.Restore(t.Context(), e.newest.Spec.Checksum[:8])
	if err != nil {
		t.Fatal(err)
	}
	is, err := contents.Restore(t.Context(), e.newest.Name)
	if err != nil {
		t.Fatal(err)
	}
	is.Output.Configuration = []byte("another text")
	if diff := Diff(was, is); !strings.Contains(diff, "-text of \n") || !strings.Contains(diff, "+another text") {
		t.Errorf("the diff is\n%s", diff)
	}
	s.configCode = http.StatusForbidden
	_, err = text("")
	if err == nil || !strings.Contains(err.Error(), "-n edge --clusterrole=retained-config-reader") {
		t.Errorf("FileContent() error = %v, want it to name the role", err)
	}
	_, err = text("/etc/haproxy/ssl/shop_example.pem")
	if err == nil || !strings.Contains(err.Error(), "are never served") || strings.Contains(err.Error(), "role") {
		t.Errorf("FileContent() for a certificate: error = %v, want no role to be suggested", err)
	}
}

// A write can fail because the disk is full or the pipe is closed.
func TestPrintList_ReturnsWriteErrors(t *testing.T) {
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Skip(err)
	}
	defer full.Close()
	p := Printer{Out: full, ErrOut: io.Discard, Format: "table"}
	if err := p.PrintList(mustVerify(t, newFixture(t).yaml(t)), false); err == nil {
		t.Error("PrintList() to a full disk returned no error")
	}
}
