package webhook

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus/testutil"
	admissionv1 "k8s.io/api/admission/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/routes/precheck"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func newIngress(namespace string) *networkingv1.Ingress {
	return &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "shop"}}
}

func newRequest(edit *networkingv1.Ingress, isDryRun bool) *admissionv1.AdmissionRequest {
	r := &admissionv1.AdmissionRequest{UID: "uid", Namespace: edit.Namespace, Name: edit.Name, DryRun: &isDryRun}
	r.Object.Object = edit
	return r
}

func post(h *Handler, path string, body []byte) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.Wrap(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, bytes.NewReader(body)))
	return w
}

// answer is the part of a response that the author of an Ingress sees.
type answer struct {
	Denial   string
	Warnings []string
}

// ask may be called from any goroutine.
func ask(t *testing.T, h *Handler, path string, request *admissionv1.AdmissionRequest) answer {
	t.Helper()
	body, _ := json.Marshal(admissionv1.AdmissionReview{TypeMeta: metav1.TypeMeta{Kind: "AdmissionReview"}, Request: request})
	w := post(h, path, body)

	var review admissionv1.AdmissionReview
	err := json.Unmarshal(w.Body.Bytes(), &review)
	if err != nil || review.APIVersion != "admission.k8s.io/v1" || review.Response == nil || review.Response.UID != request.UID {
		t.Errorf("kube-apiserver would reject this response: %s", w.Body)
		return answer{}
	}

	got := answer{Warnings: review.Response.Warnings}
	if !review.Response.Allowed {
		got.Denial = review.Response.Result.Message
	}
	return got
}

func TestHandler_DeniesOnlyDryRunsAtTheGate(t *testing.T) {
	tests := []struct {
		finding precheck.Finding
		denies  bool
		result  string
	}{
		{finding: precheck.Finding{Kind: precheck.KindClosed}, denies: true, result: "failed"},
		{finding: precheck.Finding{Kind: precheck.KindHeld}, denies: true, result: "failed"},
		{finding: precheck.Finding{Kind: precheck.KindTaken}, denies: true, result: "failed"},
		{finding: precheck.Finding{Kind: precheck.KindUnknownClass}, denies: true, result: "failed"},
		{finding: precheck.Finding{Kind: precheck.KindNotChecked, GateOnly: true}, denies: true, result: "unchecked"},
		{finding: precheck.Finding{Kind: precheck.KindDiffers}, result: "warned"},
	}
	for _, tc := range tests {
		t.Run(string(tc.finding.Kind), func(t *testing.T) {
			tc.finding.Text = "text"
			h := New(func(_, _ *networkingv1.Ingress) []precheck.Finding { return []precheck.Finding{tc.finding} }, nil)
			var allowed answer
			if !tc.finding.GateOnly {
				allowed.Warnings = []string{"text"}
			}
			gated := allowed
			if tc.denies {
				gated = answer{Denial: "text"}
			}

			want := map[string]answer{"write": allowed, "dry run": allowed, "write at the gate": allowed, "dry run at the gate": gated}
			got := map[string]answer{
				"write":               ask(t, h, views.WarnPath, newRequest(newIngress("web"), false)),
				"dry run":             ask(t, h, views.WarnPath, newRequest(newIngress("web"), true)),
				"write at the gate":   ask(t, h, views.GatePath, newRequest(newIngress("web"), false)),
				"dry run at the gate": ask(t, h, views.GatePath, newRequest(newIngress("web"), true)),
			}

			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("answers (-want +got):\n%s", diff)
			}
			if count := testutil.ToFloat64(h.metrics.checks.WithLabelValues("warn", tc.result)); count != 2 {
				t.Errorf("counted %v checks with the result %s, want 2", count, tc.result)
			}
		})
	}
}

func TestHandler_PassesBothRevisions(t *testing.T) {
	var got []*networkingv1.Ingress
	h := New(func(edit, old *networkingv1.Ingress) []precheck.Finding {
		got = append(got, edit, old)
		return nil
	}, nil)
	first := newIngress("web")
	second := newIngress("web")
	second.Annotations = map[string]string{"long": strings.Repeat("x", 2*maxHeadBytes)}
	update := newRequest(second, true)
	update.OldObject.Object = first

	answers := []answer{ask(t, h, views.GatePath, newRequest(first, true)), ask(t, h, views.GatePath, update)}

	if diff := cmp.Diff([]*networkingv1.Ingress{first, nil, second, first}, got); diff != "" {
		t.Errorf("checked revisions (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]answer{{}, {}}, answers); diff != "" {
		t.Errorf("answers (-want +got):\n%s", diff)
	}
}

func TestHandler_SkipsUnreadableIngresses(t *testing.T) {
	withBytes := func(size int) *admissionv1.AdmissionRequest {
		edit := newIngress("web")
		edit.Annotations = map[string]string{"long": strings.Repeat("x", size)}
		return newRequest(edit, true)
	}
	withObject := func(text string) *admissionv1.AdmissionRequest {
		r := newRequest(newIngress("web"), true)
		r.Object.Raw = []byte(text)
		return r
	}
	for name, tc := range map[string]struct {
		request *admissionv1.AdmissionRequest
		want    error
	}{
		"large Ingress": {withBytes(precheck.MaxBytes), errTooLarge},
		"large review":  {withBytes(maxReviewBytes), errTooLarge},
		"wrong type":    {withObject(`{"spec": "private"}`), errMalformed},
		"no object":     {withObject(`null`), errMalformed},
	} {
		t.Run(name, func(t *testing.T) {
			h := New(nil, nil) // a check would panic
			want := []answer{{}, {Denial: "not checked, because " + tc.want.Error()}}
			got := []answer{ask(t, h, views.WarnPath, tc.request), ask(t, h, views.GatePath, tc.request)}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("answers of warn and gate (-want +got):\n%s", diff)
			}
		})
	}
}

func TestHandler_RefusesOtherBodies(t *testing.T) {
	for _, body := range []string{"", "text", "[]", "{}", `{"request": null}`, `{"request": {"uid": "1"}}`, `{"request": {"uid": 1, "namespace": "web"}}`} {
		if code := post(New(nil, nil), views.WarnPath, []byte(body)).Code; code != http.StatusBadRequest {
			t.Errorf("%q: status %d, want 400", body, code)
		}
	}
}

func TestHandler_FloodDelaysOthersByLessThanTheTimeout(t *testing.T) {
	const slowCheck = 300 * time.Millisecond
	tests := []struct {
		name       string
		namespaces int
		// maxDelay is for an innocent tenant's write, which gets its warning if isChecked is set.
		maxDelay  time.Duration
		isChecked bool
	}{
		{name: "one namespace", namespaces: 1, isChecked: true},
		{name: "four namespaces", namespaces: 4, maxDelay: 2 * slowCheck, isChecked: true},
		{name: "twenty namespaces", namespaces: 20, maxDelay: warnWait},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var running atomic.Int32
				h := New(func(edit, _ *networkingv1.Ingress) []precheck.Finding {
					defer running.Add(-1)
					if count := int(running.Add(1)); count > min(maxRunning, tc.namespaces+1) {
						t.Errorf("%d checks run at once", count)
					}
					if edit.Namespace != "web" {
						time.Sleep(slowCheck)
					}
					return []precheck.Finding{{Kind: precheck.KindClosed, Text: "closed"}}
				}, nil)

				var flood sync.WaitGroup
				for i := range 2 * maxReviews {
					request := newRequest(newIngress(fmt.Sprint("flood-", i%tc.namespaces)), true)
					flood.Go(func() {
						if got := ask(t, h, views.GatePath, request); got.Denial == "" {
							t.Error("the gate passed an Ingress without a check")
						}
					})
				}
				synctest.Wait()

				started := time.Now()
				got := ask(t, h, views.WarnPath, newRequest(newIngress("web"), false))
				if delay := time.Since(started); delay > tc.maxDelay || got.Denial != "" || (len(got.Warnings) > 0) != tc.isChecked {
					t.Errorf("the innocent write got %+v after %s", got, delay)
				}

				flood.Wait()
				if testutil.ToFloat64(h.metrics.checks.WithLabelValues("gate", "busy")) == 0 {
					t.Error("no check was counted as busy")
				}
				if h.turns.reviews != 0 || len(h.turns.byNamespace) != 0 || len(h.turns.running) != 0 {
					t.Errorf("%d reviews in %d namespaces are left", h.turns.reviews, len(h.turns.byNamespace))
				}
			})
		})
	}
}

func TestHandler_ReleasesItsTurnAfterAPanic(t *testing.T) {
	h := New(func(_, _ *networkingv1.Ingress) []precheck.Finding { panic("bug") }, nil)
	defer func() {
		if recover() == nil || h.turns.reviews != 0 || len(h.turns.running) != 0 {
			t.Errorf("want a panic and no review, have %d", h.turns.reviews)
		}
	}()
	ask(t, h, views.WarnPath, newRequest(newIngress("web"), false))
}
