package controller

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/health"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// problem returns the /healthz error of a component.
func (p *process) problem(component string) string {
	response := httptest.NewRecorder()
	p.health.Handler(p.registry).ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/healthz", nil))
	var body struct {
		Components map[string]struct{ Error string }
	}
	if err := json.Unmarshal(response.Body.Bytes(), &body); err != nil {
		panic(err)
	}
	return body.Components[component].Error
}

// warnings returns the messages of the events with a reason, repeated by their count.
func (in *installation) warnings(reason string) (notes []string) {
	for _, event := range in.server.Objects("events") {
		if reported := decode[corev1.Event](in.t, event); reported.Reason == reason && reported.InvolvedObject.APIVersion != views.SchemeGroupVersion.String() {
			notes = append(notes, slices.Repeat([]string{reported.Message}, int(reported.Count))...)
		}
	}
	return notes
}

// A Lease that prevents every term from starting is reported in /healthz and an event.
func TestElectionCandidate_ReportsUnparsableIntent(t *testing.T) {
	install(t, func(t *testing.T, in *installation) {
		in.addPod()
		in.set(version(1))
		first := in.start("c1")
		pass(20 * time.Second)
		first.end()
		lease := in.lease(retainedName)
		intact := lease.Annotations[v1alpha1.AnnotationDeploymentIntent]
		lease.Annotations[v1alpha1.AnnotationDeploymentIntent] = "not JSON"
		in.update(lease)
		leader := in.start("c2")
		pass(5 * time.Minute)
		const want = "No term can begin: claiming the retained-state lease: stored epoch or intent cannot be parsed"
		if got := leader.problem(health.ComponentElection); !strings.HasPrefix(got, want) {
			t.Errorf("election health = %q, want %q", got, want)
		}
		if got := in.warnings(reasonNoLeader); len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("events %q, want one: %q", got, want)
		}
		lease = in.lease(retainedName)
		lease.Annotations[v1alpha1.AnnotationDeploymentIntent] = intact
		in.update(lease)
		pass(time.Minute)
		if got := leader.problem(health.ComponentElection); got != "" {
			t.Errorf("election health = %q after the repair, want nothing", got)
		}
		if got := in.intent().Holder; !strings.HasPrefix(got, "c2_") {
			t.Errorf("the intent is held by %q, want c2", got)
		}
	})
}

// Without the report, the template would look as if it had been rendered.
func TestElectionCandidate_ReportsWhyLeaseCannotBeAcquired(t *testing.T) {
	effort.SkipIfShort(t)
	tests := map[string]struct {
		prepare func(in *installation)
		repair  func(in *installation)
		want    string
	}{
		"no permission": {
			prepare: func(in *installation) {
				in.server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
					if c.Resource == "leases" {
						return apierrors.NewForbidden(schema.GroupResource{Resource: "leases"}, c.Name, errors.New("no permission"))
					}
					return nil
				}})
			},
			repair: func(in *installation) { in.server.Hooks(fakeapi.Hooks{}) },
			want:   "no permission",
		},
		"transitions at their maximum": {
			prepare: func(in *installation) { in.createLease(abandonedLease(math.MaxInt32, 1)) },
			repair:  func(in *installation) { in.deleteLease("web-leader") },
			want:    "leaseTransitions",
		},
		"a holder that is gone and kept the Lease for a year": {
			prepare: func(in *installation) { in.createLease(abandonedLease(1, 365*24*3600)) },
			repair:  func(in *installation) { in.deleteLease("web-leader") },
			want:    "has stopped renewing it",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			install(t, func(t *testing.T, in *installation) {
				in.set(version(1))
				tc.prepare(in)
				p := in.start("c1")
				pass(5 * time.Minute)
				if got := p.problem(health.ComponentElection); !strings.Contains(got, tc.want) {
					t.Errorf("election health = %q, want %q", got, tc.want)
				}
				if got := in.warnings(reasonNoLeader); len(got) != 1 || !strings.Contains(got[0], tc.want) {
					t.Errorf("events %q, want one with %q", got, tc.want)
				}
				if got := in.condition(v1alpha1.ConditionLeaderElected); len(got) == 0 || got[0] != "False" {
					t.Errorf("condition %q, want False", got)
				}
				tc.repair(in)
				pass(5 * time.Minute)
				if got, left := p.problem(health.ComponentElection), in.condition(v1alpha1.ConditionLeaderElected); got != "" || len(left) == 0 || left[0] != "True" {
					t.Errorf("after the repair /healthz says %q, condition %q, want nothing and True", got, left)
				}
			})
		})
	}
}

// abandonedLease returns a Lease that an earlier Holdfast controller left behind.
func abandonedLease(transitions, seconds int32) *coordinationv1.Lease {
	holder := election.NewIdentity("c0")
	now := metav1.NowMicro()
	return &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Name: "web-leader", Namespace: namespace},
		Spec: coordinationv1.LeaseSpec{
			HolderIdentity: &holder, RenewTime: &now, AcquireTime: &now, LeaseDurationSeconds: &seconds, LeaseTransitions: &transitions,
		},
	}
}

func (in *installation) createLease(lease *coordinationv1.Lease) {
	in.t.Helper()
	_, err := in.core.CoordinationV1().Leases(namespace).Create(in.t.Context(), lease, metav1.CreateOptions{})
	in.must(err)
}

func (in *installation) deleteLease(lease string) {
	in.t.Helper()
	in.must(in.core.CoordinationV1().Leases(namespace).Delete(in.t.Context(), lease, metav1.DeleteOptions{}))
}
