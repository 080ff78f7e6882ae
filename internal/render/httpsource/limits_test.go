package httpsource

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func (f *fixture) expectProblem(t *testing.T, what, part string) {
	t.Helper()
	got := strings.Join(f.Problems(), "; ")
	if part == "" && got != "" || !strings.Contains(got, part) {
		t.Errorf("%s: Problems() = %q, want it to contain %q", what, got, part)
	}
}

// Blocklist servers sometimes respond with status 200 and an empty body or an error page.
func TestSources_RejectsEmptyOrSmallResponse(t *testing.T) {
	tests := []struct {
		name, response, want string
		resource             v1alpha1.HTTPResource
	}{
		{"empty", "", "the document is empty (set allowEmpty to accept this)", v1alpha1.HTTPResource{}},
		{"only whitespace", " \r\n", "the document is empty (set allowEmpty to accept this)", v1alpha1.HTTPResource{}},
		{"below minBytes", "sorry", "the document has 5 bytes, expected at least 6 (minBytes)", v1alpha1.HTTPResource{MinBytes: ptr.To(int64(6))}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			tc.resource.Critical = true
			withFixture(t, &fakeServer{text: tc.response}, tc.resource, func(t *testing.T, f *fixture) {
				if _, err := f.Documents(f.resources); err == nil || !strings.HasSuffix(err.Error(), ": never fetched: "+tc.want) {
					t.Errorf("Documents() error = %v, want %s", err, tc.want)
				}
				f.expectProblem(t, "at first", tc.want+"; rendering is blocked because the document is critical")
				f.server.set("192.0.2.0/24", nil)
				advance(2 * time.Minute)
				f.expect(t, "after a valid response", "192.0.2.0/24")
				f.server.set(tc.response, nil)
				advance(2 * time.Minute)
				f.expect(t, "after another invalid response", "192.0.2.0/24")
				f.expectProblem(t, "after another invalid response", tc.want+"; using the previously fetched content")
			})
		})
	}
	withFixture(t, &fakeServer{}, v1alpha1.HTTPResource{Critical: true, AllowEmpty: true}, func(t *testing.T, f *fixture) {
		f.expect(t, "with allowEmpty", "")
	})
}

func TestSources_AcceptsShrunkDocumentOnceStable(t *testing.T) {
	list := strings.Repeat("192.0.2.1\n", 10)
	page := "<p>Sorry"
	resource := v1alpha1.HTTPResource{Critical: true, MaxLossPercent: ptr.To(int32(50)), AcceptAfter: &metav1.Duration{Duration: 30 * time.Minute}}
	withFixture(t, &fakeServer{text: list}, resource, func(t *testing.T, f *fixture) {
		f.accept(list)
		f.server.set(page, nil)
		advance(20 * time.Minute)
		f.expect(t, "a page instead of the list", list)
		f.expectProblem(t, "a page instead of the list",
			"the document has 8 bytes, down from 100, which exceeds maxLossPercent (50%); if it stays unchanged it will be accepted at 2000-01-01T00:3")
		f.server.set(page+"!", nil)
		advance(20 * time.Minute)
		f.expect(t, "another page", list)
		f.server.set(list[:50], nil)
		advance(2 * time.Minute)
		f.expect(t, "half of the list", list[:50])
		f.expectProblem(t, "half of the list", "")
		f.accept(list[:50])

		f.server.set("#11:00\n"+list[:10], nil)
		advance(20 * time.Minute)
		f.server.set("#12:00\n"+list[:10], nil)
		advance(13 * time.Minute)
		f.expect(t, "a short list that is stable except for a timestamp comment", "#12:00\n"+list[:10])
		f.server.set("#13:00\n"+list[:9], nil)
		advance(2 * time.Minute)
		f.expect(t, "a slightly shorter list", "#13:00\n"+list[:9])
	})
}

func TestSources_DelaysDocumentWithOnlyComments(t *testing.T) {
	list := "# list\n" + strings.Repeat("192.0.2.1\n", 10)
	withFixture(t, &fakeServer{text: list}, v1alpha1.HTTPResource{MaxLossPercent: ptr.To(int32(50))}, func(t *testing.T, f *fixture) {
		f.accept(list)
		f.server.set("# list\n", nil)
		advance(DefaultAcceptAfter / 2)
		f.expect(t, "within acceptAfter", list)
		advance(DefaultAcceptAfter)
		f.expect(t, "after acceptAfter", "# list\n")
	})
}

func TestValidate_ErrorNamesFieldAndValue(t *testing.T) {
	tests := []struct {
		want     string
		resource v1alpha1.HTTPResource
	}{
		{"minBytes 20 must be between 1 and maxBytes, which is 10", v1alpha1.HTTPResource{MinBytes: ptr.To(int64(20)), MaxBytes: ptr.To(int64(10))}},
		{"allowEmpty true contradicts minBytes 1; set only one of them", v1alpha1.HTTPResource{MinBytes: ptr.To(int64(1)), AllowEmpty: true}},
		{
			`allowRedirectsTo "https://host/" must be a host name or an IPv4 address, without scheme, port or path`,
			v1alpha1.HTTPResource{AllowRedirectsTo: []string{"host", "https://host/"}},
		},
	}
	for _, tc := range tests {
		tc.resource.URL = "https://host/"
		got := ""
		if err := Validate(map[string]v1alpha1.HTTPResource{"d": tc.resource}); err != nil {
			got = err.Error()
		}
		if diff := cmp.Diff(`httpResource "d": `+tc.want, got); diff != "" {
			t.Errorf("Validate() error (-want +got):\n%s", diff)
		}
	}
}
