package cli

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// publish gives the ordinary output a map and a certificate, which become the last of e.maps and
// e.secrets.
func (e *fixture) publish(hosts string) {
	refs := &v1alpha1.AuxiliaryFileReferences{SetID: "content-sha256:1"}
	for _, a := range []checkpoint.Artifact{artifact(checkpoint.Map, "maps/a.map", hosts), artifact(checkpoint.Certificate, "ssl/a.pem", keyBytes)} {
		sum := checkpoint.FileChecksum(a.Content)
		m := e.meta(checkpoint.OrdinaryChildName(a.Descriptor, sum, e.ordinary.Name, string(e.ordinary.UID)), sum)
		ref := []v1alpha1.FileReference{{Kind: a.Family.Kind(), Name: m.Name, Namespace: namespace}}
		if a.Family == checkpoint.Map {
			m.Labels = map[string]string{v1alpha1.LabelRuntimeConfig: e.ordinary.Name}
			refs.MapFiles = ref
			e.maps = append(e.maps, &v1alpha1.HAProxyMapFile{
				ObjectMeta: m, Spec: v1alpha1.HAProxyMapFileSpec{Path: a.Path, Entries: hosts, Checksum: sum},
			})
			continue
		}
		secret := secretOf(m, &a, keyBytes, sum, false)
		secret.Labels = map[string]string{v1alpha1.LabelRuntimeConfig: e.ordinary.Name, v1alpha1.LabelType: v1alpha1.SecretTypeCertificate}
		refs.SSLCertificates = ref
		e.secrets = append(e.secrets, secret)
	}
	e.ordinary.Status.AuxiliaryFiles = refs
}

func publishedOf(r *Report) string {
	c := inventory.FindCondition(r.Intents[0].Status.Conditions, views.ConditionPublished)
	return fmt.Sprintf("%s %s", c.Status, c.Reason)
}

func TestClusterVerify_ChecksPublishedSet(t *testing.T) {
	tests := []struct {
		name     string
		edit     func(*fixture, *fakeAPIServer)
		want     string
		wantNote bool
	}{
		{name: "complete", edit: func(*fixture, *fakeAPIServer) {}, want: "True Verified"},
		{name: "modified", edit: func(e *fixture, _ *fakeAPIServer) { e.maps[len(e.maps)-1].Spec.Entries = "x" }, want: "False ChecksumMismatch", wantNote: true},
		{name: "deleted", edit: func(e *fixture, _ *fakeAPIServer) { e.secrets = e.secrets[:len(e.secrets)-1] }, want: "False ChildMissing", wantNote: true},
		{name: "Secrets cannot be listed", edit: func(_ *fixture, s *fakeAPIServer) {
			s.failures = map[string]int{"list secrets": http.StatusForbidden}
		}, want: "Unknown NotPermitted"},
		{name: "replaced between two lists", edit: func(e *fixture, s *fakeAPIServer) {
			s.before = func(request string) {
				if request == "list haproxymapfiles" {
					e.maps = e.maps[:len(e.maps)-1]
					e.secrets = e.secrets[:len(e.secrets)-1]
					e.publish("b app\n")
					s.objects = e.stored()
				}
			}
		}, want: "Unknown Verifying"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			e := newFixture(t)
			server := &fakeAPIServer{}
			e.publish("a app\n")
			tc.edit(e, server)
			server.objects = e.stored()
			report, err := verifyCluster(t, server, namespace)
			if err != nil {
				t.Fatal(err)
			}
			if got := publishedOf(report); got != tc.want {
				t.Errorf("Published = %s, want %s", got, tc.want)
			}
			if report.Result() != ResultVerified || (len(report.Notices) > 0) != tc.wantNote {
				t.Errorf("got result %d with notices %v, want ResultVerified and a note: %t", report.Result(), report.Notices, tc.wantNote)
			}
			if server.failures == nil && slices.Contains(server.requests, "get secrets") {
				t.Error("a Secret was fetched")
			}
		})
	}
}

// Backups and exports often omit the files of the ordinary output.
func TestVerify_ChecksPublishedSetInFiles(t *testing.T) {
	e := newFixture(t)
	e.publish("a app\n")
	check := func(want string) {
		t.Helper()
		if got := publishedOf(mustVerify(t, e.yaml(t))); got != want {
			t.Errorf("Published = %s, want %s", got, want)
		}
	}
	check("True Verified")
	e.maps[len(e.maps)-1].Spec.Entries = "x"
	check("False ChecksumMismatch")
	e.maps = e.maps[:len(e.maps)-1]
	check("Unknown NotGiven")
}
