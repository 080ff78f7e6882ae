package controller

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/health"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// Damage is repaired within a minute, after which only the events show that it happened.
func TestRetention_ReportsTamperingInEvents(t *testing.T) {
	install(t, func(t *testing.T, in *installation) {
		in.addPod()
		in.set(version(1))
		in.start("c1")
		pass(2 * time.Minute)
		if got := append(in.warnings(status.EventDamaged), in.warnings(status.EventRepaired)...); len(got) > 0 {
			t.Errorf("events %q before anything was changed", got)
		}
		files := in.haptic.HapticV1alpha1().HAProxyMapFiles(namespace)
		stored, err := files.List(t.Context(), metav1.ListOptions{})
		in.must(err)
		for _, file := range stored.Items {
			if strings.HasSuffix(file.Name, "-retained") && file.Spec.Path == "maps/hosts.map" {
				file.Spec.Entries = "host forged\n"
				_, err := files.Update(t.Context(), &file, metav1.UpdateOptions{FieldManager: "kubectl-edit"})
				in.must(err)
			}
		}
		pass(2 * time.Minute)
		in.newest()
		for reason, want := range map[string]string{status.EventDamaged: "written by kubectl-edit at ", status.EventRepaired: "verified again"} {
			if got := in.warnings(reason); len(got) != 1 || !strings.Contains(got[0], "file maps/hosts.map: ContentModified") || !strings.Contains(got[0], want) {
				t.Errorf("events %s: %q, want one with the cause and %q", reason, got, want)
			}
		}
	})
}

// pruningTransport removes a field from writes, like an API server whose CRD lacks that field.
type pruningTransport struct {
	next  http.RoundTripper
	field *atomic.Pointer[string]
}

func (p pruningTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	field := p.field.Load()
	if *field == "" || !strings.Contains(req.URL.Path, "/haproxycfgs") || req.Method != http.MethodPost && req.Method != http.MethodPut {
		return p.next.RoundTrip(req)
	}
	object := map[string]any{}
	if err := json.NewDecoder(req.Body).Decode(&object); err != nil {
		return nil, err
	}
	unstructured.RemoveNestedField(object, strings.Split(*field, ".")...)
	pruned, err := json.Marshal(object)
	if err != nil {
		return nil, err
	}
	req = req.Clone(req.Context())
	req.Body = io.NopCloser(bytes.NewReader(pruned))
	req.ContentLength = int64(len(pruned))
	return p.next.RoundTrip(req)
}

// The retries cause few writes, and the checkpoint is stored once the CRD is corrected.
func TestRetention_ReportsUnstorableCheckpoint(t *testing.T) {
	effort.SkipIfShort(t)
	for field, named := range map[string]string{
		"spec.retainedPlan": "spec.retainedPlan", "status.retainedConfigs": "status.retainedConfigs", "status.auxiliaryFiles.mapFiles": "maps/hosts.map",
	} {
		t.Run(field, func(t *testing.T) {
			install(t, func(t *testing.T, in *installation) {
				nothing := ""
				in.pruned = &atomic.Pointer[string]{}
				in.pruned.Store(&nothing)
				in.addPod()
				spec := func(n int) v1alpha1.HAProxyTemplateConfigSpec {
					s := version(n)
					s.Dataplane.ConfigPublishInterval = &metav1.Duration{Duration: 10 * time.Second}
					return s
				}
				in.set(spec(1))
				c := in.start("c1")
				pass(time.Minute)
				if got := in.condition(v1alpha1.ConditionRetained); len(got) != 3 || got[0] != "True" {
					t.Errorf("condition Retained = %q, want True", got)
				}
				in.pruned.Store(&field)
				in.set(spec(2))
				pass(5 * time.Second)
				in.server.ResetRequests()
				pass(5 * time.Minute)
				writes := 0
				for _, r := range in.server.Requests() {
					if r.Writes() && r.Resource != "leases" {
						writes++
					}
				}
				if got := in.condition(v1alpha1.ConditionRetained); writes > 40 || got[0] != "False" || !strings.Contains(got[2], named) {
					t.Errorf("%d writes in 5 minutes, condition Retained = %q, want False and %s", writes, got, named)
				}
				problem := func() string { return c.problem(health.ComponentRetention) }
				if got := in.warnings(status.ReasonNotRetained); len(got) != 1 || problem() == "" {
					t.Errorf("events %q, health %q, want one event and the cause", got, problem())
				}
				in.pruned.Store(&nothing)
				pass(10 * time.Minute)
				if got := in.condition(v1alpha1.ConditionRetained); got[0] != "True" || problem() != "" || in.newest().Checksum != in.intent().Checksum {
					t.Errorf("after the repair: condition Retained = %q, health %q, newest %s", got, problem(), in.newest().Checksum)
				}
			})
		})
	}
}

func TestRetention_CheckpointsKeepUpWithFrequentEdits(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(t *testing.T, s *tenants) {
		s.realPacing = true
		s.spec.Dataplane.ConfigPublishInterval = &metav1.Duration{Duration: throttle}
		s.restart()
		pass(2 * throttle)
		for _, site := range []string{"news", "wiki", "mail", "chat"} {
			before := s.intent().Checksum
			s.addSites(site)
			pass(3 * time.Second)
			intended := s.intent().Checksum
			if stored := s.newest().Checksum; intended == before || stored != intended {
				t.Errorf("adding %s changed the intent from %s to %s, and the newest checkpoint is %s", site, before, intended, stored)
			}
		}
	})
}

func TestRetention_RenewalsFitIntoQuota(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.useIngressLibrary("{}", "[{hosts: [shop.example], secretName: tls}]")
		s.setCertificate("shop/tls", true)
		s.restart()
		limitSecrets := func(limit int) {
			s.failRequests(apierrors.NewForbidden(corev1.Resource("secrets"), "", errors.New("exceeded quota: few-secrets")), func(c fakeapi.Call) bool {
				return c.Verb == "create" && c.Resource == "secrets" && len(s.server.Objects("secrets")) >= limit
			})
		}
		limitSecrets(len(s.server.Objects("secrets")) + 4)
		for i := range 7 {
			certificate := s.setCertificate("shop/tls", true)
			pass(time.Minute)
			s.expectServed(certificate)
			if status := s.verify().Intents[0].Status; status.Checkpoint != s.firstCheckpoint() {
				t.Fatalf("renewal %d has no checkpoint: %+v", i+1, status.Conditions)
			}
			s.expectCondition(v1alpha1.ConditionInputsStored, "True")
		}
		limitSecrets(0)
		s.setCertificate("shop/tls", true)
		pass(time.Minute)
		s.expectCondition(v1alpha1.ConditionRetained, "False", "few-secrets")
	})
}
