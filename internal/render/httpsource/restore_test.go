package httpsource

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const listURL = "http://host/list"

func (f *fixture) expectRestored(t *testing.T, want bool) {
	t.Helper()
	if documents, err := f.Documents(f.resources); err != nil || documents[0].Restored != want {
		t.Errorf("Documents() = %+v, %v; want Restored = %t", documents, err, want)
	}
}

func TestRestore_IsUsedUntilFetchSucceeds(t *testing.T) {
	withFixture(t, &fakeServer{err: errRefused}, v1alpha1.HTTPResource{URL: listURL, Critical: true}, func(t *testing.T, f *fixture) {
		f.Restore("other", "http://host/other", "other")
		if _, err := f.Documents(f.resources); err == nil {
			t.Error("Documents() used the content of another URL")
		}
		f.Restore("list", listURL, "stored")
		f.expect(t, "after Restore", "stored")
		f.expectRestored(t, true)
		f.expectProblem(t, "after Restore", "previous leader")

		before := f.changes.Load()
		f.server.set("stored", nil)
		advance(time.Hour)
		f.expectRestored(t, false)
		if f.changes.Load() == before {
			t.Error("the end of the fallback was not reported as a change")
		}
	})
}

func TestRestore_ChoosesBetweenStoredAndFetchedContent(t *testing.T) {
	stored := strings.Repeat("x", 100)
	tests := []struct {
		name, fetched string
		refreshErr    error
		want          string
	}{
		{name: "fetched content is newer", fetched: stored + "y", want: stored + "y"},
		{name: "fetched content lost too much", fetched: "x", want: stored},
		{name: "fetched content may be stale", fetched: stored + "y", refreshErr: errRefused, want: stored},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			resource := v1alpha1.HTTPResource{URL: listURL, MaxLossPercent: new(int32(50))}
			withFixture(t, &fakeServer{text: tc.fetched}, resource, func(t *testing.T, f *fixture) {
				f.server.set(tc.fetched, tc.refreshErr)
				advance(2 * DefaultInterval)
				f.Restore("list", listURL, stored)
				f.expect(t, "after Restore", tc.want)
				f.expectRestored(t, tc.want == stored)
			})
		})
	}
}

func TestSources_StandbyKeepsLossBaseline(t *testing.T) {
	full := strings.Repeat("x", 100)
	resource := v1alpha1.HTTPResource{URL: listURL, MaxLossPercent: new(int32(50))}
	withFixture(t, &fakeServer{text: full}, resource, func(t *testing.T, f *fixture) {
		f.server.set("x", nil) // a standby never calls Accept
		advance(2 * DefaultInterval)
		f.expect(t, "after the document shrank", full)
	})
}

func TestUpdate_PollsSeveralRevisions(t *testing.T) {
	withFixture(t, &fakeServer{text: "old"}, v1alpha1.HTTPResource{URL: listURL}, func(t *testing.T, f *fixture) {
		old := f.resources
		newest := map[string]v1alpha1.HTTPResource{"d": {URL: "http://host/new"}}
		f.server.set("new", nil)
		if err := f.Update(map[string]v1alpha1.HTTPResource{"d": {URL: "gopher://host/"}}, newest, old, old); err == nil {
			t.Error("Update() did not report the invalid revision")
		}
		advance(time.Second)
		f.expect(t, "the old revision", "old")
		f.resources = newest
		f.expect(t, "the new revision", "new")
		if err := f.Update(newest); err != nil {
			t.Fatal(err)
		}
		advance(time.Second)
		if got := len(f.server.times()); got != 2 {
			t.Errorf("got %d fetches, want one per URL", got)
		}
		if _, err := f.Documents(old); !errors.Is(err, ErrPending) {
			t.Errorf("Documents() of the removed revision: error = %v, want ErrPending", err)
		}
	})
}
