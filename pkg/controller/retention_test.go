package controller_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/health"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// Damage is repaired within a minute, after which only the events show that it happened.
func TestRetention_ReportsTamperingInEvents(t *testing.T) {
	Install(t, func(t *testing.T, in *Installation) {
		in.AddPod()
		in.Set(Version(1))
		in.Start("c1")
		Pass(2 * time.Minute)
		if got := append(in.Warnings(status.EventDamaged), in.Warnings(status.EventRepaired)...); len(got) > 0 {
			t.Errorf("events %q before anything was changed", got)
		}
		files := in.Haptic.HapticV1alpha1().HAProxyMapFiles(Namespace)
		stored, err := files.List(t.Context(), metav1.ListOptions{})
		in.Must(err)
		for _, file := range stored.Items {
			if strings.HasSuffix(file.Name, "-retained") && file.Spec.Path == "maps/hosts.map" {
				file.Spec.Entries = "host forged\n"
				_, err := files.Update(t.Context(), &file, metav1.UpdateOptions{FieldManager: "kubectl-edit"})
				in.Must(err)
			}
		}
		Pass(2 * time.Minute)
		in.Newest()
		for reason, want := range map[string]string{status.EventDamaged: "written by kubectl-edit at ", status.EventRepaired: "verified again"} {
			if got := in.Warnings(reason); len(got) != 1 || !strings.Contains(got[0], "file maps/hosts.map: ContentModified") || !strings.Contains(got[0], want) {
				t.Errorf("events %s: %q, want one with the cause and %q", reason, got, want)
			}
		}
	})
}

// The retries cause few writes, and the checkpoint is stored once the CRD is corrected.
func TestRetention_ReportsUnstorableCheckpoint(t *testing.T) {
	effort.SkipIfShort(t)
	for field, named := range map[string]string{
		"spec.retainedPlan": "spec.retainedPlan", "status.retainedConfigs": "status.retainedConfigs", "status.auxiliaryFiles.mapFiles": "maps/hosts.map",
	} {
		t.Run(field, func(t *testing.T) {
			Install(t, func(t *testing.T, in *Installation) {
				nothing := ""
				in.Pruned = &atomic.Pointer[string]{}
				in.Pruned.Store(&nothing)
				in.AddPod()
				spec := func(n int) v1alpha1.HAProxyTemplateConfigSpec {
					s := Version(n)
					s.Dataplane.ConfigPublishInterval = &metav1.Duration{Duration: 10 * time.Second}
					return s
				}
				in.Set(spec(1))
				c := in.Start("c1")
				Pass(time.Minute)
				if got := in.Condition(v1alpha1.ConditionRetained); len(got) != 3 || got[0] != "True" {
					t.Errorf("condition Retained = %q, want True", got)
				}
				in.Pruned.Store(&field)
				in.Set(spec(2))
				Pass(5 * time.Second)
				in.Server.ResetRequests()
				Pass(5 * time.Minute)
				writes := 0
				for _, r := range in.Server.Requests() {
					if r.Writes() && r.Resource != "leases" {
						writes++
					}
				}
				if got := in.Condition(v1alpha1.ConditionRetained); writes > 40 || got[0] != "False" || !strings.Contains(got[2], named) {
					t.Errorf("%d writes in 5 minutes, condition Retained = %q, want False and %s", writes, got, named)
				}
				problem := func() string { return c.Problem(health.ComponentRetention) }
				if got := in.Warnings(status.ReasonNotRetained); len(got) != 1 || problem() == "" {
					t.Errorf("events %q, health %q, want one event and the cause", got, problem())
				}
				in.Pruned.Store(&nothing)
				Pass(10 * time.Minute)
				if got := in.Condition(v1alpha1.ConditionRetained); got[0] != "True" || problem() != "" || in.Newest().Checksum != in.Intent().Checksum {
					t.Errorf("after the repair: condition Retained = %q, health %q, newest %s", got, problem(), in.Newest().Checksum)
				}
			})
		})
	}
}

func TestRetention_CheckpointsKeepUpWithFrequentEdits(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		s.RealPacing = true
		s.Spec.Dataplane.ConfigPublishInterval = &metav1.Duration{Duration: Throttle}
		s.Restart()
		Pass(2 * Throttle)
		for _, site := range []string{"news", "wiki", "mail", "chat"} {
			before := s.Intent().Checksum
			s.AddSites(site)
			Pass(3 * time.Second)
			intended := s.Intent().Checksum
			if stored := s.Newest().Checksum; intended == before || stored != intended {
				t.Errorf("adding %s changed the intent from %s to %s, and the newest checkpoint is %s", site, before, intended, stored)
			}
		}
	})
}

func TestRetention_RenewalsFitIntoQuota(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.UseIngressLibrary("{}", "[{hosts: [shop.example], secretName: tls}]")
		s.SetCertificate("shop/tls", true)
		s.Restart()
		limitSecrets := func(limit int) {
			s.FailRequests(apierrors.NewForbidden(corev1.Resource("secrets"), "", errors.New("exceeded quota: few-secrets")), func(c fakeapi.Call) bool {
				return c.Verb == "create" && c.Resource == "secrets" && len(s.Server.Objects("secrets")) >= limit
			})
		}
		limitSecrets(len(s.Server.Objects("secrets")) + 4)
		for i := range 7 {
			certificate := s.SetCertificate("shop/tls", true)
			Pass(time.Minute)
			s.ExpectServed(certificate)
			if status := s.Verify().Intents[0].Status; status.Checkpoint != s.FirstCheckpoint() {
				t.Fatalf("renewal %d has no checkpoint: %+v", i+1, status.Conditions)
			}
			s.ExpectCondition(v1alpha1.ConditionInputsStored, "True")
		}
		limitSecrets(0)
		s.SetCertificate("shop/tls", true)
		Pass(time.Minute)
		s.ExpectCondition(v1alpha1.ConditionRetained, "False", "few-secrets")
	})
}
