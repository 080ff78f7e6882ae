package controller

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func text(r fakeapi.Request) string {
	return strings.TrimRight(strings.Join([]string{r.Verb, r.Resource, r.Name, r.Subresource}, " "), " ")
}

// An idle installation only renews its Lease, reports every 15 seconds and reads.
func TestRequests_IdleLeaderWritesOnlyRenewals(t *testing.T) {
	install(t, func(t *testing.T, in *installation) {
		in.addPod()
		in.addPod()
		in.set(version(1))
		in.start("c1")
		in.start("c2")
		pass(5 * time.Minute)
		if got := in.report().Rehearsal; got == nil || got.Answer != fencing.RehearsalTrue {
			t.Errorf("rehearsal = %+v, want one with the answer yes", got)
		}
		in.server.ResetRequests()
		pass(time.Hour)
		writes := map[string]int{}
		writers := map[string]bool{}
		for _, r := range in.server.Requests() {
			if r.Writes() {
				writes[text(r)]++
				writers[r.Client] = true
			}
		}
		renewals := writes["update leases web-leader"]
		delete(writes, "update leases web-leader")
		if diff := cmp.Diff(map[string]int{"update leases web-report": 240}, writes); diff != "" {
			t.Errorf("writes beside renewals (-want +got):\n%s", diff)
		}
		// One renewal per retry period of two seconds.
		if renewals < 1500 || renewals > 1801 || len(writers) != 1 {
			t.Errorf("%d renewals in an hour by %d processes", renewals, len(writers))
		}
	})
}

// leaderFunc is a leader that runs a function during its term.
type leaderFunc struct {
	do func(ctx context.Context, term *election.Term)
}

func (leaderFunc) Announce(context.Context, *election.Term) []uint64 { return nil }
func (leaderFunc) Drain(context.Context, *election.Term)             {}
func (l leaderFunc) Lead(ctx context.Context, t *election.Term)      { l.do(ctx, t) }

// lead wins a term for the client and runs do in it.
func (in *installation) lead(client string, do func(ctx context.Context, term *election.Term)) {
	in.t.Helper()
	template, err := in.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace).Get(in.t.Context(), tplName, metav1.GetOptions{})
	in.must(err)
	config := in.server.Config(client)
	core := kubernetes.NewForConfigOrDie(config)
	haptic := versioned.NewForConfigOrDie(config)
	ctx, stop := context.WithCancel(in.t.Context())
	defer stop()
	e, err := election.New(election.SettingsFor(template, client),
		core.CoordinationV1().Leases(namespace), haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace),
		leaderFunc{func(ctx context.Context, term *election.Term) {
			do(ctx, term)
			stop()
		}}, election.NewMetrics(prometheus.NewRegistry()))
	in.must(err)
	in.must(e.Run(ctx))
}

func TestRequests_RecordingIntentTakesThreeReadsAndOneWrite(t *testing.T) {
	install(t, func(t *testing.T, in *installation) {
		in.set(version(1))
		in.lead("c1", func(ctx context.Context, term *election.Term) {
			// The elector renews immediately after winning, and then every two seconds.
			pass(time.Second)
			for _, plan := range []string{"0000000000000001", "0000000000000002"} {
				in.server.ResetRequests()
				if err := term.Record(ctx, fencing.Output{PlanID: plan, Checksum: plan}); err != nil {
					t.Error(err)
				}
				var requests []string
				for _, r := range in.server.Requests() {
					requests = append(requests, text(r))
				}
				want := []string{
					"get leases web-leader",
					"get leases " + retainedName, "update leases " + retainedName,
					"get leases web-leader",
				}
				if diff := cmp.Diff(want, requests); diff != "" {
					t.Errorf("recording %s (-want +got):\n%s", plan, diff)
				}
			}
		})
	})
}

// outputOf renders a template without inputs.
func outputOf(t *testing.T, spec v1alpha1.HAProxyTemplateConfigSpec) *checkpoint.Output {
	t.Helper()
	renderer, err := render.Compile(&v1alpha1.HAProxyTemplateConfig{Spec: spec})
	if err != nil {
		t.Fatal(err)
	}
	output, err := renderer.Render(t.Context(), render.Snapshot{}, render.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return output.Output
}
