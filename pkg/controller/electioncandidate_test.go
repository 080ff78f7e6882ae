package controller_test

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/health"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// A Lease that prevents every term from starting is reported in /healthz and an event.
func TestElectionCandidate_ReportsUnparsableIntent(t *testing.T) {
	Install(t, func(t *testing.T, in *Installation) {
		in.AddPod()
		in.Set(Version(1))
		first := in.Start("c1")
		Pass(20 * time.Second)
		first.End()
		lease := in.Lease(RetainedName)
		intact := lease.Annotations[v1alpha1.AnnotationDeploymentIntent]
		lease.Annotations[v1alpha1.AnnotationDeploymentIntent] = "not JSON"
		in.Update(lease)
		leader := in.Start("c2")
		Pass(5 * time.Minute)
		const want = "No term can begin: claiming the retained-state lease: stored epoch or intent cannot be parsed"
		if got := leader.Problem(health.ComponentElection); !strings.HasPrefix(got, want) {
			t.Errorf("election health = %q, want %q", got, want)
		}
		if got := in.Warnings(controller.ReasonNoLeader); len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("events %q, want one: %q", got, want)
		}
		lease = in.Lease(RetainedName)
		lease.Annotations[v1alpha1.AnnotationDeploymentIntent] = intact
		in.Update(lease)
		Pass(time.Minute)
		if got := leader.Problem(health.ComponentElection); got != "" {
			t.Errorf("election health = %q after the repair, want nothing", got)
		}
		if got := in.Intent().Holder; !strings.HasPrefix(got, "c2_") {
			t.Errorf("the intent is held by %q, want c2", got)
		}
	})
}

// Without the report, the template would look as if it had been rendered.
func TestElectionCandidate_ReportsWhyLeaseCannotBeAcquired(t *testing.T) {
	effort.SkipIfShort(t)
	tests := map[string]struct {
		prepare func(in *Installation)
		repair  func(in *Installation)
		want    string
	}{
		"no permission": {
			prepare: func(in *Installation) {
				in.Server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
					if c.Resource == "leases" {
						return apierrors.NewForbidden(schema.GroupResource{Resource: "leases"}, c.Name, errors.New("no permission"))
					}
					return nil
				}})
			},
			repair: func(in *Installation) { in.Server.Hooks(fakeapi.Hooks{}) },
			want:   "no permission",
		},
		"transitions at their maximum": {
			prepare: func(in *Installation) { in.CreateLease(abandonedLease(math.MaxInt32, 1)) },
			repair:  func(in *Installation) { in.DeleteLease("web-leader") },
			want:    "leaseTransitions",
		},
		"a holder that is gone and kept the Lease for a year": {
			prepare: func(in *Installation) { in.CreateLease(abandonedLease(1, 365*24*3600)) },
			repair:  func(in *Installation) { in.DeleteLease("web-leader") },
			want:    "has stopped renewing it",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			Install(t, func(t *testing.T, in *Installation) {
				in.Set(Version(1))
				tc.prepare(in)
				p := in.Start("c1")
				Pass(5 * time.Minute)
				if got := p.Problem(health.ComponentElection); !strings.Contains(got, tc.want) {
					t.Errorf("election health = %q, want %q", got, tc.want)
				}
				if got := in.Warnings(controller.ReasonNoLeader); len(got) != 1 || !strings.Contains(got[0], tc.want) {
					t.Errorf("events %q, want one with %q", got, tc.want)
				}
				if got := in.Condition(v1alpha1.ConditionLeaderElected); len(got) == 0 || got[0] != "False" {
					t.Errorf("condition %q, want False", got)
				}
				tc.repair(in)
				Pass(5 * time.Minute)
				if got, left := p.Problem(health.ComponentElection), in.Condition(v1alpha1.ConditionLeaderElected); got != "" || len(left) == 0 || left[0] != "True" {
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
		ObjectMeta: metav1.ObjectMeta{Name: "web-leader", Namespace: Namespace},
		Spec: coordinationv1.LeaseSpec{
			HolderIdentity: &holder, RenewTime: &now, AcquireTime: &now, LeaseDurationSeconds: &seconds, LeaseTransitions: &transitions,
		},
	}
}
