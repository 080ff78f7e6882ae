package pin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// world is a cluster without the aggregated API. Its leader reports the state result for every pin.
type world struct {
	*clitest.Fixture
	Command
	server *clitest.Server
	out    strings.Builder
	result fleetstatus.PinState
	// patchCodes are the status codes with which the next patches fail.
	patchCodes []int
	writes     int
}

func newWorld(t *testing.T) *world {
	w := &world{Fixture: clitest.Of(t, clitest.Packed(t, "old.example", clitest.Certificates(t, 1)), clitest.Packed(t, "shop.example", nil)), result: fleetstatus.PinApplied}
	w.server = w.WithoutAPI(t)
	w.Out = &w.out
	w.Timeout = time.Minute
	w.Reopen = true // the checkpoints are from a custom template
	var mu sync.Mutex
	w.Cluster = clitest.ClusterOf(t, http.HandlerFunc(func(response http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if r.Method != http.MethodPatch {
			w.server.Objects = w.Stored()
			w.server.ServeHTTP(response, r)
			return
		}
		var patch metav1.PartialObjectMetadata
		if err := json.NewDecoder(r.Body).Decode(&patch); err != nil || patch.ResourceVersion == "" || r.URL.Query().Get("fieldManager") != "holdfast-pin" {
			t.Errorf("invalid patch %s: %+v, %v", r.URL, patch, err)
		}
		if len(w.patchCodes) > 0 {
			response.WriteHeader(w.patchCodes[0])
			w.patchCodes = w.patchCodes[1:]
		} else if !r.URL.Query().Has("dryRun") {
			w.writes++
			w.setPin(patch.Annotations[v1alpha1.AnnotationPin])
			w.Fixture.Template.Annotations = patch.Annotations
		}
	}), clitest.Namespace)
	return w
}

func (w *world) setPin(value string) {
	w.Fixture.Template.Annotations = map[string]string{v1alpha1.AnnotationPin: value}
	ok := fleetstatus.True(fleetstatus.ReasonAsExpected, "")
	r := &fleetstatus.LeaderReport{TemplateUID: clitest.TemplateUID, Holder: "controller-1", Rendering: ok, InUse: ok, UnlabeledPods: true}
	r.SetPods([]fleetstatus.Pod{{Name: "p", Ready: true, Progress: fleetstatus.Progress{State: fleetstatus.PodCurrent}}})
	if value != "" {
		r.Pin = fleetstatus.Pin{Value: value, State: w.result, Checksum: w.Newest.Spec.Checksum}
		r.Rendering, r.InUse = r.Pin.Verdicts()
	}
	w.LeaderReport = r
	w.Reported = time.Now().Add(time.Hour)
}

func (w *world) whileAsking(do func()) {
	w.Confirm = func(string) error {
		do()
		return nil
	}
}

func TestRollback(t *testing.T) {
	for name, tc := range map[string]struct {
		prepare func(*world)
		want    string
		writes  int
	}{
		"applied":           {func(*world) {}, "Done", 1},
		"custom template":   {func(w *world) { w.Reopen = false }, "not from the built-in template\nTo accept that, run:", 0},
		"conflict":          {func(w *world) { w.patchCodes = []int{http.StatusConflict} }, "Done", 1},
		"rejected":          {func(w *world) { w.result = fleetstatus.PinUnusable }, ErrFailed.Error(), 1},
		"timeout":           {func(w *world) { w.Timeout = time.Nanosecond }, ErrUnconfirmed.Error(), 1},
		"dry run":           {func(w *world) { w.DryRun = true }, "added   route old.example in ", 0},
		"names the diff":    {func(w *world) { w.DryRun = true }, "run: kubectl retained diff -n edge ", 0},
		"forbidden":         {func(w *world) { w.patchCodes = []int{http.StatusForbidden} }, "permission to patch", 0},
		"no Secrets":        {func(w *world) { w.server.Failures = map[string]int{"list secrets": 403, "get secrets": 403} }, "expiry of 1 certificates", 1},
		"strict":            {func(w *world) { w.Fixture.Template.Spec.Recovery.Strict = true }, "strict mode", 0},
		"damaged target":    {func(w *world) { w.Predecessor.Spec.Content += "#" }, "is unusable", 0},
		"damaged intent":    {func(w *world) { w.Newest.Spec.Content += "#" }, "no usable checkpoint", 1},
		"declined":          {func(w *world) { w.Confirm = func(string) error { return errors.New("declined") } }, "declined", 0},
		"pinned meanwhile":  {func(w *world) { w.whileAsking(func() { w.setPin("other") }) }, "someone else", 0},
		"strict meanwhile":  {func(w *world) { w.whileAsking(func() { w.Fixture.Template.Spec.Recovery.Strict = true }) }, "strict mode", 0},
		"dropped meanwhile": {func(w *world) { w.whileAsking(func() { w.Ordinary.Status.RetainedConfigs = nil }) }, "NotPromoted", 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			tc.prepare(w)
			err := w.Rollback(t.Context(), earlierHash(w))
			clitest.WantText(t, fmt.Sprint(w.out.String(), err), tc.want)
			if w.writes != tc.writes {
				t.Errorf("%d writes, want %d; error: %v", w.writes, tc.writes, err)
			}
		})
	}
}

func TestRollback_ToRunningCheckpointNeedsNoReopen(t *testing.T) {
	w := newWorld(t)
	w.Reopen = false

	if err := w.Rollback(t.Context(), checkpoint.ViewName(w.Newest.Name)); err != nil || w.writes != 1 {
		t.Errorf("%d writes, want 1; error: %v", w.writes, err)
	}
}

func TestRollback_ReadsCheckpointsAgainOnlyAfterChange(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*world)
		reads  int
	}{
		"nothing":  {func(*world) {}, 1},
		"pointers": {func(w *world) { slices.Reverse(w.Ordinary.Status.RetainedConfigs) }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.setPin("")
			w.whileAsking(func() { tc.change(w) })
			err := w.Rollback(t.Context(), earlierHash(w))
			if got := w.server.Count("list secrets"); got != tc.reads {
				t.Errorf("the files were read %d times, want %d; error: %v", got, tc.reads, err)
			}
			if w.server.Count("list haproxycfgs") > 0 {
				t.Error("all checkpoints were read")
			}
		})
	}
}

func TestPauseListAndResume(t *testing.T) {
	w := newWorld(t)
	w.Ordinary.Status.RetainedConfigs[1].ReplacedAt = &clitest.Created
	ctx := t.Context()
	preview := func(context.Context, string) error { return errors.New("forbidden") }
	err := errors.Join(w.Pause(ctx), w.Pause(ctx), w.List(ctx), w.Resume(ctx, preview), w.Resume(ctx, preview))
	if err != nil || w.writes != 2 {
		t.Errorf("%d writes, want 2; error: %v", w.writes, err)
	}
	clitest.WantText(t, strings.Join(strings.Fields(w.out.String()), " "),
		"already pinned to web-", ",Pinned 1 fleet settings or files -", " Superseded 1 - ", "could not be previewed: forbidden", "is not pinned")

	slices.Reverse(w.Ordinary.Status.RetainedConfigs)
	clitest.WantText(t, fmt.Sprint(w.Pause(ctx)), "cannot be paused")
}

func TestResumeResult_WaitsOnlyForProgress(t *testing.T) {
	for reason, want := range map[string]metav1.ConditionStatus{
		"Pinned": "Unknown", "PinUnusable": "Unknown", "NoLeader": "Unknown",
		"InputsLoading": "Unknown", "CheckUnfinished": "Unknown", "ChangeWaiting": "Unknown",
		"InputUnavailable": "False", "WatchesFailing": "False", "RenderFailed": "False",
	} {
		got := resumeResult([]metav1.Condition{{Type: "Ready", Status: "False", Reason: reason}, {Type: "Rendering", Status: "False", Reason: reason}})
		if got.Status != want {
			t.Errorf("%s: got %s, want %s", reason, got.Status, want)
		}
		got = resumeResult([]metav1.Condition{
			{Type: "Ready", Status: "False", Reason: "NoReadyProxy"},
			{Type: "Serving", Status: "False", Reason: "NoReadyProxy"},
			{Type: "Rendering", Status: "False", Reason: reason},
		})
		if got.Status != want {
			t.Errorf("%s without a Ready proxy: got %s, want %s", reason, got.Status, want)
		}
	}
}

// After a pause, the previous template keeps rendering.
func TestResumeResult_OfHeldTemplate(t *testing.T) {
	for _, tc := range []struct {
		reason      string
		ready, want metav1.ConditionStatus
	}{
		{reason: "CanaryFailed", ready: "False", want: "False"},
		{reason: "InputUnavailable", ready: "Unknown", want: "False"},
		{reason: "InputsLoading", ready: "Unknown", want: "Unknown"},
		{reason: "CheckUnfinished", ready: "Unknown", want: "Unknown"},
	} {
		got := resumeResult([]metav1.Condition{{Type: "Ready", Status: tc.ready, Reason: tc.reason}, {Type: "Rendering", Status: "True"}})
		if got.Status != tc.want {
			t.Errorf("%s: got %s, want %s", tc.reason, got.Status, tc.want)
		}
	}
}

func TestRisks_LongKeyWeakensAccess(t *testing.T) {
	outputWith := func(name, row string) *compare.Side {
		p := &plan.Plan{Maps: map[string]plan.Map{}}
		rows := map[string]string{"hosts": "shop.example app", "exact": "", "settings": "", "sources": "", "prefix": ""}
		rows[name] = row
		for name, text := range rows {
			file := "maps/" + name + ".map"
			p.Maps[file] = plan.Map{Path: file, Entries: plan.MapEntries([]byte(text))}
		}

		unreadable := &fleet{report: &source.Report{}, template: &unstructured.Unstructured{}} // so only the plans are compared
		output, _ := unreadable.outputOf(t.Context(), "a", p)
		return output
	}

	for _, tc := range []struct {
		name, file, site, rowName string
		keyBytes                  int
		want                      []string
	}{
		{"the longest safe key", "prefix", "evil.example", "long", 2047, nil},
		{"a prefix", "prefix", "evil.example", "long", 2048, []string{"Ingress evil/long: None -> Public: PathTooLong"}},
		{"an exact path", "exact", "evil.example", "long", 8192, []string{"Ingress evil/long: None -> Public: PathTooLong"}},
		{"a route", "holdfast.gateway-paths", "c8e8~evil.example@http", "httproute:long", 8192, []string{"HTTPRoute evil/long: None -> Public: PathTooLong"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			key := tc.site + "/" + strings.Repeat("a", tc.keyBytes-len(tc.site)-1)
			target := outputWith(tc.file, key+" evil_web_80|evil|"+tc.rowName+"|web")
			got := compare.Outputs(outputWith("prefix", ""), target).Warnings["paths that reopen or lose protection"]
			if !slices.Equal(tc.want, got) {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

func TestRisks(t *testing.T) {
	build := func(flags, seal, address string) *plan.Plan {
		p := &plan.Plan{
			Maps: map[string]plan.Map{}, Files: []plan.File{{Path: "users", Seal: seal}, {Path: "same", Seal: "same"}},
			Backends: map[string]plan.Backend{"app": {Servers: []plan.Server{{Address: address, Port: 80}, {Address: "192.0.2.9"}}}},
		}
		for name, text := range map[string]string{
			"hosts": "shop.example app", "exact": "", "settings": "", "sources": "id|allow|4:00001010 pass", "prefix": "shop.example/ app|shop|admin|web|id|" + flags,
		} {
			file := "maps/" + name + ".map"
			p.Maps[file] = plan.Map{Path: file, Entries: plan.MapEntries([]byte(text))}
		}
		return p
	}
	from := build(",allowlist,", "new", "192.0.2.2")
	to := build(",", "old", "192.0.2.1")
	now := clitest.Created.Add(time.Second)
	certificates := &views.Certificates{OmittedCertificates: 1, ExpiringFirst: []views.Certificate{
		{Path: "old", NotAfter: clitest.Created},
		{Path: "soon", NotAfter: metav1.NewTime(clitest.Created.AddDate(0, 0, 7))},
		{Path: "valid", NotAfter: metav1.NewTime(clitest.Created.AddDate(0, 0, 8))},
	}}
	unreadable := &fleet{report: &source.Report{}, template: &unstructured.Unstructured{}} // so only the plans are compared
	before, _ := unreadable.outputOf(t.Context(), "a", from)
	after, _ := unreadable.outputOf(t.Context(), "b", to)
	all := &effects{Comparison: compare.Outputs(before, after)}
	got := slices.Concat(all.Warnings["paths that reopen or lose protection"], all.NotChecked, returningCredentials(from, to),
		source.ExpiringCertificates(certificates, now), returningServers(from, to))
	want := []string{"Ingress shop/admin: Restricted (AllowList) -> Public: SourcesWidened", "users",
		"old: expired at 2026-03-01T12:00:00Z", "soon: expires at 2026-03-08T12:00:00Z", "backend app: 192.0.2.1 port 80"}
	if !slices.Equal(want, got) {
		t.Errorf("got %q, want %q", got, want)
	}
	some := &effects{Comparison: compare.New()}
	if !all.addsRiskTo(some) || some.addsRiskTo(all) {
		t.Error("only an additional risk must need a new confirmation")
	}
}

// earlierHash returns the start of the hash in the name of the earlier checkpoint.
func earlierHash(w *world) string {
	return strings.TrimPrefix(checkpoint.ViewName(w.Predecessor.Name), "web-")[:8]
}

func TestQuestion_NamesContext(t *testing.T) {
	w := newWorld(t)
	w.Context = "production"
	w.Confirm = errors.New

	clitest.WantText(t, fmt.Sprint(w.Pause(t.Context())), "Pause edge/web in context production?")
}

func TestFitNames(t *testing.T) {
	long := "shop/" + strings.Repeat("a", 250)
	for _, tc := range []struct {
		names []string
		want  string
	}{
		{nil, ""},
		{[]string{"a/b", "c/d"}, "a/b, c/d"},
		{slices.Repeat([]string{"payments/checkout-api"}, 500), "payments/checkout-api, payments/checkout-api and 498 more"},
		{[]string{long}, long[:57] + "…"},
		{[]string{long, "a/b"}, long[:46] + "… and 1 more"},
	} {
		if got := fitNames(tc.names); got != tc.want {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}

func TestVerifiesOnlyBackends_OfCustomTemplate(t *testing.T) {
	const server, bind = "  server s 192.0.2.1:443 ssl ca-file ca/own.crt\n", "  bind :443 ssl ca-file ca/own.crt\n"
	for config, want := range map[string]bool{server: true, bind: false, server + bind: false, "": false} {
		output := &compare.Side{Files: map[string][]byte{plan.ConfigPath: []byte(config)}}
		if got := verifiesOnlyBackends(output, "ca/own.crt"); got != want {
			t.Errorf("got %t for %q, want %t", got, config, want)
		}
	}
}
