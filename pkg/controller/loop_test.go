package controller

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/gate"
	"github.com/holdfast-project/holdfast/pkg/controller/httpsource"
	"github.com/holdfast-project/holdfast/pkg/controller/render"
	"github.com/holdfast-project/holdfast/pkg/fencing"
)

// world is everything around a loop.
type world struct {
	changed fleet.Signal

	mu       sync.Mutex
	template *v1alpha1.HAProxyTemplateConfig
	inputErr error
	value    string
	// others are the texts of more objects, by namespace.
	others map[string]string
	// more are further objects of their kind, and unprinted some of a kind that makes no
	// difference to outputs.
	more, unprinted []*unstructured.Unstructured
	size            error
	verdict         gate.Verdict
	checks          int
	// refuses is a text that HAProxy does not take in an output.
	refuses string
	// answers are the documents by path; what is not there is unreachable.
	answers map[string]string
	// intent is what an earlier term recorded.
	intent    fencing.Intent
	recordErr error
	reports   []outcome
	// outputs are the configurations that were deployed, and story what became of
	// outputs, in order.
	outputs, story []string
	// slow is how long a check takes.
	slow time.Duration
	// onDeploy runs while an output is being deployed.
	onDeploy func()
	// stop ends renders, and ended is closed when the loop has.
	stop  func()
	ended chan struct{}
	loop  *loop
}

func newWorld() *world {
	w := &world{changed: fleet.NewSignal(), verdict: gate.Verdict{Outcome: gate.Valid, Version: "2.6.12"}, value: "one"}
	w.template = &v1alpha1.HAProxyTemplateConfig{}
	w.template.Name, w.template.Generation = "edge", 1
	w.template.Spec.HAProxyConfig.Template = "global\n  default-path config\n{{ range resources \"c\" }}  log-tag '{{ .data.v }}'\n{{ end }}"
	return w
}

func configMap(namespace, text string) *unstructured.Unstructured {
	return &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "v1", "kind": "ConfigMap", "data": map[string]any{"v": text},
		"metadata": map[string]any{"name": "a", "namespace": namespace, "uid": namespace, "resourceVersion": "of " + text},
	}}
}

func (w *world) Snapshot(context.Context) (render.Snapshot, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.inputErr != nil {
		return nil, w.inputErr
	}
	objects := append([]*unstructured.Unstructured{configMap("n", w.value)}, w.more...)
	for namespace, text := range w.others {
		objects = append(objects, configMap(namespace, text))
	}
	return render.Snapshot{"c": {Objects: objects}, "another": {Objects: w.unprinted}}, nil
}

func (w *world) Problems() []string { return nil }

func (w *world) Check(ctx context.Context, output *checkpoint.Output, _ gate.Priority) (gate.Verdict, error) {
	w.mu.Lock()
	slow := w.slow
	w.mu.Unlock()
	select {
	case <-ctx.Done():
		return gate.Verdict{}, ctx.Err()
	case <-time.After(slow):
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checks++
	if w.refuses != "" && bytes.Contains(output.Configuration, []byte(w.refuses)) {
		return gate.Verdict{Outcome: gate.Refused, Version: "2.6.12", Message: "unknown keyword " + w.refuses}, nil
	}
	return w.verdict, nil
}

func (w *world) Record(_ context.Context, o fencing.Output) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.recordErr != nil {
		return w.recordErr
	}
	w.intent.PlanID, w.intent.Checksum = o.PlanID, o.Checksum
	return nil
}

func (w *world) Intent(context.Context) (fencing.Intent, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.intent, nil
}

func (w *world) Acquire(context.Context) error { return nil }

func (w *world) Deploy(output *fleet.Prepared) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.intent.PlanID != output.Plan.ID {
		w.story = append(w.story, "deployed without an intent")
	}
	if w.onDeploy != nil {
		w.onDeploy()
	}
	w.outputs = append(w.outputs, string(output.Configuration))
	w.story = append(w.story, fmt.Sprintf("deployed %d", output.Sequence))
}

// RoundTrip answers for every server.
func (w *world) RoundTrip(request *http.Request) (*http.Response, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text, ok := w.answers[request.URL.Path]
	if !ok {
		return nil, errors.New("connection refused")
	}
	return &http.Response{StatusCode: http.StatusOK, ContentLength: -1, Body: io.NopCloser(strings.NewReader(text))}, nil
}

// change alters the world and says so.
func (w *world) change(alter func()) {
	w.mu.Lock()
	alter()
	w.mu.Unlock()
	w.changed.Raise()
}

func (w *world) report(_ context.Context, o outcome) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reports = append(w.reports, o)
}

// lines are the reports in short.
func (w *world) lines() (lines []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, o := range w.reports {
		line := o.reason
		if o.message != "" {
			line += ": " + o.message
		}
		lines = append(lines, line)
	}
	return lines
}

// last is the newest report.
func (w *world) last() outcome {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.reports[len(w.reports)-1]
}

func (w *world) expectStory(t *testing.T, when string, want ...string) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if diff := cmp.Diff(want, w.story, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("%s (-want +got):\n%s", when, diff)
	}
}

// inLoop runs a test beside a loop, in virtual time.
func inLoop(t *testing.T, w *world, test func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		// A channel belongs to the bubble it was made in.
		w.changed = fleet.NewSignal()
		ctx, cancel := context.WithCancel(t.Context())
		fetched := httpsource.New(ctx, httpsource.Config{
			Changed: w.changed.Raise, Metrics: httpsource.NewMetrics(prometheus.NewRegistry()), Transport: w,
		})
		if err := fetched.Update(w.template.Spec.HTTPResources); err != nil {
			t.Fatal(err)
		}
		w.loop = &loop{
			template: func() *v1alpha1.HAProxyTemplateConfig {
				w.mu.Lock()
				defer w.mu.Unlock()
				return w.template
			},
			objects: w, documents: fetched, gate: w, changed: w.changed,
			checkSize: func(*checkpoint.Output) error {
				w.mu.Lock()
				defer w.mu.Unlock()
				return w.size
			},
			term: w, fleet: w, recorded: func(error) {}, retain: func(*fleet.Prepared) {}, outcomes: func() map[string]fencing.Outcome { return nil }, report: w.report,
			inputs: newIsolation(nil, nil),
		}
		renders, stop := context.WithCancel(ctx)
		w.stop, w.ended = stop, make(chan struct{})
		go func() {
			defer close(w.ended)
			w.loop.run(ctx, renders)
		}()
		synctest.Wait()
		test(t)
		cancel()
		<-w.ended
		fetched.Wait()
	})
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestATermRendersOnceAndThenAfterChanges(t *testing.T) {
	w := newWorld()
	inLoop(t, w, func(t *testing.T) {
		w.expectStory(t, "first render", "deployed 1")
		pass(time.Hour)
		w.change(func() {})
		pass(time.Second)
		w.change(func() { w.value = "two" })
		pass(time.Second)
		if diff := cmp.Diff([]string{"Accepted", "Accepted", "Accepted"}, w.lines()); diff != "" {
			t.Errorf("outcomes (-want +got):\n%s", diff)
		}
		w.expectStory(t, "after one change", "deployed 1", "deployed 2")
		if w.checks != 2 {
			t.Errorf("HAProxy was asked %d times for two outputs", w.checks)
		}
	})
}

func TestAChangeIsRenderedAtOnceWhereTurnsAreShort(t *testing.T) {
	w := newWorld()
	inLoop(t, w, func(t *testing.T) {
		pass(time.Second)
		for i := range 3 { // the events of one change
			w.change(func() { w.value = fmt.Sprint(i) })
			pass(settle / 2)
		}
		pass(settle)
		if got := len(w.lines()); got != 2 {
			t.Errorf("%d renders after one change, want the first and one more", got)
		}
		for i := range 10 { // one after another, each served before the next
			w.change(func() { w.value = fmt.Sprint("x", i) })
			pass(2 * settle)
			if got := len(w.lines()); got != 3+i {
				t.Errorf("%d renders after %d changes", got, i+2)
			}
		}
	})
}

// Where a turn takes long, many changes share one, but none waits for ever.
func TestManyChangesShareATurnThatTakesLong(t *testing.T) {
	w := newWorld()
	w.slow = debounce
	inLoop(t, w, func(t *testing.T) {
		pass(time.Second)
		before := len(w.lines())
		for i := range 60 { // three seconds without a pause
			w.change(func() { w.value = fmt.Sprint("x", i) })
			pass(debounce / 2)
		}
		pass(time.Second)
		if got := len(w.lines()) - before; got < 3 || got > 6 {
			t.Errorf("%d renders within three seconds of changes, want about one a second", got)
		}
	})
}

var errForbidden = &render.Error{Reason: render.ReasonInputUnavailable, Err: errors.New(`watched resource "c" is forbidden`)}

// failures are the ways in which inputs have no valid output although no input can be
// held back.
var failures = []struct {
	name string
	fail func(*world)
	want string
}{
	{
		name: "a template that cannot be parsed",
		fail: func(w *world) { w.setTemplate("{{ end }}") },
		want: "TemplateInvalid: haproxyConfig: line 1: unexpected {{end}}",
	},
	{
		name: "a template that fails",
		fail: func(w *world) { w.setTemplate(`{{ fail "broken" }}`) },
		want: `RenderFailed: haproxyConfig: line 1: at <fail "broken">: error calling fail: broken`,
	},
	{
		name: "a watched kind that is forbidden",
		fail: func(w *world) { w.inputErr = errForbidden },
		want: `InputUnavailable: watched resource "c" is forbidden`,
	},
	{
		name: "an output that the store would not take",
		fail: func(w *world) {
			w.setTemplate("global\n  default-path config\n# large")
			w.size = errors.New("maps/a.map is stored in 3000000 bytes, the limit is 1572864")
		},
		want: "TooLarge: maps/a.map is stored in 3000000 bytes, the limit is 1572864",
	},
	{
		name: "a template that HAProxy refuses, with its line",
		fail: func(w *world) {
			w.setTemplate("global\n  default-path config\n  nonsense\n")
			w.verdict = gate.Verdict{
				Outcome: gate.Refused, Version: "2.6.12", Message: "parsing [haproxy.cfg:3] : unknown keyword", File: "haproxy.cfg", Line: 3,
			}
		},
		want: "GateRefused: HAProxy 2.6.12 refuses the configuration: parsing [haproxy.cfg:3] : unknown keyword (from haproxyConfig line 3)",
	},
	{
		name: "a gate without a verdict",
		fail: func(w *world) {
			w.value, w.verdict = "two", gate.Verdict{Outcome: gate.Unknown, Message: "took too long"}
		},
		want: "GateUnknown: HAProxy gave no verdict: took too long",
	},
}

// setTemplate changes the template as its owner does, after a restore of the store: the
// generation is one that was there before.
func (w *world) setTemplate(text string) {
	next := w.template.DeepCopy()
	next.Spec.HAProxyConfig.Template = text
	w.template = next
}

func TestAnOutputWithoutAVerdictIsNeitherRecordedNorDeployed(t *testing.T) {
	for _, tc := range failures {
		t.Run(tc.name, func(t *testing.T) {
			w := newWorld()
			good := w.template.Spec.HAProxyConfig.Template
			inLoop(t, w, func(t *testing.T) {
				before := w.intent
				w.change(func() { tc.fail(w) })
				pass(time.Second)
				lines := w.lines()
				if diff := cmp.Diff(tc.want, lines[len(lines)-1]); diff != "" {
					t.Errorf("outcome (-want +got):\n%s", diff)
				}
				w.expectStory(t, "after the failure", "deployed 1")
				if !w.intent.Names(before.PlanID, before.Checksum) {
					t.Errorf("the intent is %v, want still %v", w.intent, before)
				}
				w.change(func() {
					w.inputErr, w.size, w.verdict.Outcome, w.value = nil, nil, gate.Valid, "three"
					w.setTemplate(good)
				})
				pass(time.Second)
				w.expectStory(t, "after the repair", "deployed 1", "deployed 2")
			})
		})
	}
}

func TestAFaultyInputHarmsOnlyItsOwner(t *testing.T) {
	w := newWorld()
	w.others = map[string]string{"x": "x1", "y": "y1"}
	inLoop(t, w, func(t *testing.T) {
		w.refuses = "bad"
		w.change(func() { w.others = map[string]string{"x": "bad", "y": "y2", "z": "bad too"} })
		pass(time.Second)
		want := documentHead + "  log-tag 'one'\n  log-tag 'x1'\n  log-tag 'y2'\n"
		if got := w.outputs[len(w.outputs)-1]; got != want {
			t.Errorf("deployed %q, want %q", got, want)
		}
		o := w.last()
		if o.failed || len(o.rejected) != 2 || nameOf(o.rejected[0].key) != "c x/a" ||
			o.rejected[0].cause != "HAProxy 2.6.12 refuses the configuration: unknown keyword bad" {
			t.Errorf("reported %+v", o)
		}
		checks := w.checks
		w.change(func() { w.others["y"] = "y3" })
		pass(time.Second)
		if w.checks > checks+2 || // one may be another try of what is held back
			!strings.Contains(w.outputs[len(w.outputs)-1], "y3") {
			t.Errorf("another owner's next change took %d checks: %q", w.checks-checks, w.outputs[len(w.outputs)-1])
		}
		w.change(func() { w.others["x"], w.others["z"] = "x4", "z4" })
		pass(time.Second)
		if o := w.last(); len(o.rejected) > 0 || !strings.HasSuffix(w.outputs[len(w.outputs)-1], "'x4'\n  log-tag 'y3'\n  log-tag 'z4'\n") {
			t.Errorf("after the repair %d inputs are held back, deployed %q", len(o.rejected), w.outputs[len(w.outputs)-1])
		}
	})
}

// TestObjectsAndTheTemplateThatNeedsThemComeOneAfterAnother, as kubectl apply sends them:
// the template before refuses each object, and the next one all that came before.
func TestObjectsAndTheTemplateThatNeedsThemComeOneAfterAnother(t *testing.T) {
	w := newWorld()
	wants := func(value string) string {
		return "global\n  default-path config\n{{ range resources \"c\" }}{{ if ne .data.v \"" + value + "\" }}{{ fail \"another value\" }}{{ end }}  log-tag '{{ .data.v }}'\n{{ end }}"
	}
	w.value, w.others, w.slow = "old", map[string]string{"a": "old"}, 200*time.Millisecond
	w.setTemplate(wants("old"))
	inLoop(t, w, func(t *testing.T) {
		pass(time.Second)
		for _, alter := range []func(){func() { w.value = "new" }, func() { w.others["a"] = "new" }, func() { w.setTemplate(wants("new")) }} {
			w.change(alter)
			pass(time.Second)
		}
		pass(time.Minute)
		if o := w.last(); o.failed || len(o.rejected) > 0 || !strings.HasSuffix(w.outputs[len(w.outputs)-1], "'new'\n  log-tag 'new'\n") {
			t.Errorf("reported %q, %d held back, deployed %q", o.message, len(o.rejected), w.outputs[len(w.outputs)-1])
		}
	})
}

func TestABrokenTemplateIsReportedByWhatIsWrongWithAllInputs(t *testing.T) {
	w := newWorld()
	w.setTemplate(`{{ $_ := required "no object" (first (resources "c")) }}{{ .noSuchValue }}`)
	inLoop(t, w, func(t *testing.T) {
		pass(time.Second)
		if o := w.last(); !o.failed || !strings.Contains(o.message, "noSuchValue") {
			t.Errorf("reported %q", o.message)
		}
	})
}

// A new leader without memory must not take a template that is broken for every
// object for a hundred faulty objects, and serve an empty configuration.
func TestAFirstOutputDoesNotLeaveMostObjectsOut(t *testing.T) {
	for _, serving := range []bool{false, true} {
		t.Run(fmt.Sprintf("a fleet serves: %t", serving), func(t *testing.T) {
			w := newWorld()
			w.refuses, w.value, w.others = "bad", "bad", map[string]string{"x": "bad", "y": "good"}
			if serving {
				w.intent = fencing.Intent{PlanID: "before", Checksum: "0123456789abcdef"}
			}
			inLoop(t, w, func(t *testing.T) {
				pass(time.Minute)
				if o := w.last(); o.failed != serving || serving && o.reason != reasonMostRefused {
					t.Errorf("reported %+v", o)
				}
				if serving {
					w.expectStory(t, "after the search")
				} else {
					w.expectStory(t, "after the search", "deployed 1")
				}
			})
		})
	}
}

// A tenant can have more faulty objects than all others have sound ones, and more than
// the condition names.
func TestP21bOneNamespacesFaultsDoNotStopANewLeader(t *testing.T) {
	w := newWorld()
	w.refuses, w.others = "bad", map[string]string{"y": "good"}
	for i := range 10 {
		faulty := configMap("tenant", "bad")
		faulty.SetName(fmt.Sprint("n", i))
		w.more = append(w.more, faulty)
	}
	w.intent = fencing.Intent{PlanID: "before", Checksum: "0123456789abcdef"}
	inLoop(t, w, func(t *testing.T) {
		pass(time.Minute)
		if o := w.last(); o.failed || len(o.rejected) != 10 {
			t.Errorf("reported %+v", o)
		}
	})
}

// What needs no check goes ahead of a search, but not ahead of a term's first output.
func TestAFirstOutputIsNoPartOfTheInputs(t *testing.T) {
	w := newWorld()
	w.refuses, w.others = "bad", map[string]string{"b": "bad", "x": "x1", "z": "z1"}
	w.unprinted = []*unstructured.Unstructured{configMap("u", "1"), configMap("v", "1"), configMap("w", "1")}
	w.intent = fencing.Intent{PlanID: "before", Checksum: "0123456789abcdef"}
	inLoop(t, w, func(t *testing.T) {
		pass(time.Minute)
		want := []string{documentHead + "  log-tag 'one'\n  log-tag 'x1'\n  log-tag 'z1'\n"}
		if diff := cmp.Diff(want, w.outputs); diff != "" {
			t.Errorf("deployed (-want +got):\n%s", diff)
		}
	})
}

func TestAnIntentThatCannotBeRecordedIsTriedAgain(t *testing.T) {
	w := newWorld()
	inLoop(t, w, func(t *testing.T) {
		w.change(func() { w.value, w.recordErr = "two", errors.New("no answer") })
		pass(time.Second)
		w.expectStory(t, "without a record", "deployed 1")
		w.mu.Lock()
		w.recordErr = nil
		w.mu.Unlock()
		pass(maxRetry)
		w.expectStory(t, "once it can be recorded", "deployed 1", "deployed 2")
		if w.checks != 2 {
			t.Errorf("HAProxy was asked %d times for two outputs", w.checks)
		}
	})
}

// A stop that comes while an output is being deployed must not hide that it was
// accepted: what was blocked before would stay so over the drain.
func TestAStopDuringADeploymentReportsTheOutput(t *testing.T) {
	w := newWorld()
	w.inputErr = errForbidden
	inLoop(t, w, func(t *testing.T) {
		pass(5 * time.Second)
		w.mu.Lock()
		w.inputErr, w.value, w.onDeploy = nil, "two", w.stop
		w.mu.Unlock()
		w.changed.Raise()
		<-w.ended
		if got := w.last(); got.failed {
			t.Errorf("the last outcome is %q, want that of the deployed output", got.reason)
		}
	})
}

func TestAGateWithoutVerdictIsAskedAgain(t *testing.T) {
	w := newWorld()
	w.verdict = gate.Verdict{Outcome: gate.Unknown, Message: "took too long"}
	inLoop(t, w, func(t *testing.T) {
		pass(10 * time.Minute)
		if w.checks < 5 || w.checks > 20 {
			t.Errorf("HAProxy was asked %d times in ten minutes, want a growing pause", w.checks)
		}
		w.mu.Lock()
		w.verdict = gate.Verdict{Outcome: gate.Valid}
		w.mu.Unlock()
		pass(maxRetry + time.Second)
		w.expectStory(t, "with a verdict", "deployed 1")
	})
}

func TestInputsMayTakeTheirTimeToSync(t *testing.T) {
	w := newWorld()
	w.inputErr = &render.Error{Reason: render.ReasonInputUnavailable, Err: fmt.Errorf("watched resource \"c\": %w", render.ErrNotSynced)}
	inLoop(t, w, func(t *testing.T) {
		pass(syncGrace - time.Second)
		if got := w.lines(); len(got) > 0 {
			t.Errorf("reported %v within the grace time", got)
		}
		pass(maxRetry)
		got := w.lines()
		if len(got) == 0 || !strings.HasPrefix(got[0], "InputUnavailable: ") {
			t.Errorf("reported %v after the grace time", got)
		}
		w.change(func() { w.inputErr = nil })
		pass(time.Second)
		w.expectStory(t, "once synced", "deployed 1")
	})
}

// An endpoint that moves when a new route comes is served before HAProxy has checked the
// route: it needs no check.
func TestAnEndpointDoesNotWaitForTheCheckOfANewRoute(t *testing.T) {
	w := newWorld()
	w.template.Spec.HAProxyConfig.Template = "global\n  default-path config\n{{ range resources \"c\" }}  log-tag '{{ .data.v }}'\n{{ end }}" +
		`{{ range resources "another" }}{{ backend (dict "name" "b" "servers" (list (dict "name" "s" "address" .data.v "port" 80))) }}{{ end }}`
	w.unprinted = []*unstructured.Unstructured{configMap("endpoints", "10.0.0.1")}
	inLoop(t, w, func(t *testing.T) {
		pass(time.Second)
		w.slow = 10 * time.Second
		w.change(func() {
			w.others = map[string]string{"new": "route"}
			w.unprinted = []*unstructured.Unstructured{configMap("endpoints", "10.0.0.2")}
		})
		pass(time.Second)
		served := func() string {
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.outputs[len(w.outputs)-1]
		}
		if got := served(); !strings.Contains(got, "10.0.0.2") || strings.Contains(got, "route") {
			t.Errorf("while the new route is checked, the fleet has:\n%s", got)
		}
		pass(time.Minute)
		if got := served(); !strings.Contains(got, "10.0.0.2") || !strings.Contains(got, "route") {
			t.Errorf("after the check the fleet has:\n%s", got)
		}
	})
}
