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
		t.Errorf("%s: the problems are %q, want %q in them", what, got, part)
	}
}

// The servers of block lists answer 200 with nothing, or with a page that says sorry.
func TestP24AnAnswerThatIsNoDocumentChangesNothing(t *testing.T) {
	tests := []struct {
		name, answer, want string
		resource           v1alpha1.HTTPResource
	}{
		{"nothing", "", "the document is empty, expected is content (or allowEmpty)", v1alpha1.HTTPResource{}},
		{"blanks", " \r\n", "the document is empty, expected is content (or allowEmpty)", v1alpha1.HTTPResource{}},
		{"too little", "sorry", "the document has 5 bytes, expected are at least 6 (minBytes)", v1alpha1.HTTPResource{MinBytes: ptr.To(int64(6))}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			tc.resource.Critical = true
			inBubble(t, &web{text: tc.answer}, tc.resource, func(t *testing.T, f *fixture) {
				if _, err := f.Documents(); err == nil || !strings.HasSuffix(err.Error(), ": never fetched: "+tc.want) {
					t.Errorf("Documents() error = %v, want %s", err, tc.want)
				}
				f.expectProblem(t, "at first", tc.want+"; nothing can be rendered without it")
				f.web.set("192.0.2.0/24", nil)
				pass(2 * time.Minute)
				f.expect(t, "a document", "192.0.2.0/24")
				f.web.set(tc.answer, nil)
				pass(2 * time.Minute)
				f.expect(t, "the answer after it", "192.0.2.0/24")
				f.expectProblem(t, "after it", tc.want+"; what was fetched last stays in use")
			})
		})
	}
	inBubble(t, &web{}, v1alpha1.HTTPResource{Critical: true, AllowEmpty: true}, func(t *testing.T, f *fixture) {
		f.expect(t, "an empty document that is allowed", "")
	})
}

func TestP24AMuchSmallerDocumentIsUsedOnceItStaysTheSame(t *testing.T) {
	list, page := strings.Repeat("192.0.2.1\n", 10), "<p>Sorry"
	resource := v1alpha1.HTTPResource{Critical: true, MaxLossPercent: ptr.To(int32(50)), AcceptAfter: &metav1.Duration{Duration: 30 * time.Minute}}
	inBubble(t, &web{text: list}, resource, func(t *testing.T, f *fixture) {
		f.accept(list)
		f.web.set(page, nil)
		pass(20 * time.Minute)
		f.expect(t, "a page instead of the list", list)
		f.expectProblem(t, "a page instead of the list",
			"the document has 8 bytes, the one that was accepted last had 100: expected is a loss of at most 50 % (maxLossPercent); if it stays the same it is accepted at 2000-01-01T00:3")
		f.web.set(page+"!", nil)
		pass(20 * time.Minute)
		f.expect(t, "another page", list)
		f.web.set(list[:50], nil)
		pass(2 * time.Minute)
		f.expect(t, "half of the list", list[:50])
		f.expectProblem(t, "half of the list", "")
		f.accept(list[:50])

		f.web.set("#11:00\n"+list[:10], nil)
		pass(20 * time.Minute)
		f.web.set("#12:00\n"+list[:10], nil)
		pass(13 * time.Minute)
		f.expect(t, "a short list that stays, but for the time at which it was made", "#12:00\n"+list[:10])
		f.web.set("#13:00\n"+list[:9], nil)
		pass(2 * time.Minute)
		f.expect(t, "one that is hardly shorter", "#13:00\n"+list[:9])
	})
}

func TestP24AListThatLostAllButItsCommentsWaitsToo(t *testing.T) {
	list := "# list\n" + strings.Repeat("192.0.2.1\n", 10)
	inBubble(t, &web{text: list}, v1alpha1.HTTPResource{MaxLossPercent: ptr.To(int32(50))}, func(t *testing.T, f *fixture) {
		f.accept(list)
		f.web.set("# list\n", nil)
		pass(DefaultAcceptAfter / 2)
		f.expect(t, "within acceptAfter", list)
		pass(DefaultAcceptAfter)
		f.expect(t, "after it", "# list\n")
	})
}

func TestValidateNamesFieldValueAndWhatIsExpected(t *testing.T) {
	tests := []struct {
		want     string
		resource v1alpha1.HTTPResource
	}{
		{"minBytes 20 must be between 1 and maxBytes, which is 10", v1alpha1.HTTPResource{MinBytes: ptr.To(int64(20)), MaxBytes: ptr.To(int64(10))}},
		{"allowEmpty true contradicts minBytes 1: set one of them", v1alpha1.HTTPResource{MinBytes: ptr.To(int64(1)), AllowEmpty: true}},
		{"acceptAfter -1s must not be negative", v1alpha1.HTTPResource{AcceptAfter: &metav1.Duration{Duration: -time.Second}}},
		{
			`allowRedirectsTo "https://host/" must be a host name or an IPv4 address, without protocol, port and path`,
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
