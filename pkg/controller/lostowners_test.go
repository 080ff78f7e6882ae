package controller_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const ownersLost = "HostOwnersLost"

func shopHostServedBy(namespace string) func(Files) bool {
	return func(f Files) bool { return f.Routes("shop.example/", namespace) }
}

// contestWithOlderIngress leaves shop with its host, although the Ingress of blog is older and names it too.
func contestWithOlderIngress(s *Tenants) {
	s.ContestShop()
	Pass(2 * Throttle)
}

// moveHostToBlog deletes the Ingress of shop, gives its host to blog, and then creates that Ingress again.
func moveHostToBlog(s *Tenants) {
	s.Remove("Ingress", "shop/web")
	Pass(time.Second)
	s.AddHost("blog", "shop.example")
	Pass(time.Second)
	s.SetTag("shop", "")
	Pass(time.Second)
}

func killControllers(s *Tenants, all ...*Process) {
	s.FailRequests(errors.New("the process is dead"), func(fakeapi.Call) bool { return true })
	for _, p := range all {
		p.End()
	}
	s.Server.Hooks(fakeapi.Hooks{})
}

func deleteStoredSecrets(s *Tenants) {
	secrets := s.Core.CoreV1().Secrets(Namespace)
	list, err := secrets.List(s.T.Context(), metav1.ListOptions{LabelSelector: v1alpha1.LabelType})
	s.Must(err)
	for _, secret := range list.Items {
		s.Must(secrets.Delete(s.T.Context(), secret.Name, metav1.DeleteOptions{}))
	}
}

// forgeOutcomes replaces a text in the stored outcomes that have it.
func forgeOutcomes(s *Tenants, old, replacement string) {
	files := s.Haptic.HapticV1alpha1().HAProxyGeneralFiles(Namespace)
	list, err := files.List(s.T.Context(), metav1.ListOptions{})
	s.Must(err)

	forged := 0
	for _, file := range list.Items {
		content, err := checkpoint.DecodeContent(file.Spec.Content, file.Spec.Compressed, nil)
		s.Must(err)
		if file.Spec.Path != plan.OutcomesPath || !strings.Contains(string(content), old) {
			continue
		}

		file.Spec.Content = strings.Replace(string(content), old, replacement, 1)
		file.Spec.Compressed = false
		_, err = files.Update(s.T.Context(), &file, metav1.UpdateOptions{})
		s.Must(err)
		forged++
	}

	if forged == 0 {
		s.T.Fatalf("no stored outcomes have %q", old)
	}
}

// orphanCheckpoints deletes the template, and leaves its checkpoints as a restore from a backup does.
func orphanCheckpoints(s *Tenants) {
	ctx := s.T.Context()
	stored := s.Haptic.HapticV1alpha1()
	const withoutOwner = `{"metadata":{"ownerReferences":null}}`
	options := metav1.ListOptions{LabelSelector: v1alpha1.LabelRetainedFor}

	cfgs, err := stored.HAProxyCfgs(Namespace).List(ctx, options)
	s.Must(err)
	for _, cfg := range cfgs.Items {
		_, err := stored.HAProxyCfgs(Namespace).Patch(ctx, cfg.Name, types.MergePatchType, []byte(withoutOwner), metav1.PatchOptions{})
		s.Must(err)
	}

	files, err := stored.HAProxyGeneralFiles(Namespace).List(ctx, options)
	s.Must(err)
	for _, file := range files.Items {
		_, err := stored.HAProxyGeneralFiles(Namespace).Patch(ctx, file.Name, types.MergePatchType, []byte(withoutOwner), metav1.PatchOptions{})
		s.Must(err)
	}

	deleteTemplateAndCheckpoints(s)
}

func deleteTemplateAndCheckpoints(s *Tenants) {
	s.Must(s.Haptic.HapticV1alpha1().HAProxyTemplateConfigs(Namespace).Delete(s.T.Context(), TemplateName, metav1.DeleteOptions{}))
	s.Server.CollectGarbage()
	Pass(20 * time.Second)
}

// expectOwner checks that a leader has deployed, who has the contested host, and whether that was reported.
func expectOwner(s *Tenants, namespace string, wantReport bool) {
	s.T.Helper()
	s.AddSites("latest")
	s.ExpectUp(2*time.Minute, "latest")
	s.Within(0, namespace+" has the host", shopHostServedBy(namespace))

	Pass(10 * time.Second)
	got := s.Warnings(ownersLost)
	isReported := len(got) == 1 && strings.Contains(got[0], "shop.example (namespace "+namespace+")") && !strings.Contains(got[0], "blog.example")
	if wantReport && !isReported || !wantReport && len(got) > 0 {
		s.T.Errorf("%s events = %q, want one about the host: %t", ownersLost, got, wantReport)
	}
}

func TestHostOwner_SurvivesDamagedCheckpoints(t *testing.T) {
	for name, damage := range effort.Cases(map[string]func(*Tenants){
		"deleted Secrets": deleteStoredSecrets,
		"deleted pointers": func(s *Tenants) {
			s.Must(s.Haptic.HapticV1alpha1().HAProxyCfgs(Namespace).Delete(s.T.Context(), checkpoint.OrdinaryName(TemplateName), metav1.DeleteOptions{}))
			s.Server.CollectGarbage()
		},
		"deleted Secrets and Leases": func(s *Tenants) {
			deleteStoredSecrets(s)
			s.DeleteLease(RetainedName)
		},
		"deleted Secrets and replaced proxy": func(s *Tenants) {
			deleteStoredSecrets(s)
			s.DeleteProxy(s.Pod)
			s.Pod = s.AddProxy()
		},
		"ownerless checkpoints": orphanCheckpoints,
	}) {
		t.Run(name, func(t *testing.T) {
			RunTenants(t, func(_ *testing.T, s *Tenants) {
				s.EnableTLS("blog")
				s.Issue("edge/default", nil) // every checkpoint has this key
				contestWithOlderIngress(s)

				killControllers(s, s.Leader)
				damage(s)
				s.Restart()

				expectOwner(s, "shop", false)
			})
		})
	}
}

func TestHostOwner_ComesFromEarlierCheckpointIfOutcomesAreModified(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		contestWithOlderIngress(s)
		s.AddSites("wiki")
		Pass(2 * Throttle)

		killControllers(s, s.Leader)
		forgeOutcomes(s, `"shop":["shop.example"],"wiki"`, `"blog":["shop.example"],"wiki"`)
		s.Restart()

		expectOwner(s, "shop", true)
	})
}

// The controllers notice at different times that a CRD is back, so the previous leader need not win the election.
func TestHostOwner_SurvivesDeletedCRDs(t *testing.T) {
	for name, tc := range effort.Cases(map[string]struct {
		killsLeader, replacesLeader, replacesStandby bool
	}{
		"both controllers run":  {},
		"only the standby runs": {killsLeader: true},
		"the leader restarts":   {killsLeader: true, replacesLeader: true},
		"the standby restarts":  {replacesStandby: true},
	}) {
		t.Run(name, func(t *testing.T) {
			RunTenants(t, func(_ *testing.T, s *Tenants) {
				contestWithOlderIngress(s)
				standby := s.Start("standby")
				Pass(time.Minute)
				s.Always("shop has its host", shopHostServedBy("shop"))

				deleteTemplateAndCheckpoints(s)
				s.FailRequests(apierrors.NewNotFound(schema.GroupResource{}, ""), func(c fakeapi.Call) bool {
					return c.Group == v1alpha1.SchemeGroupVersion.Group
				})
				Pass(12 * time.Minute) // all watches have ended
				if tc.killsLeader {
					s.Leader.End()
				}
				if tc.replacesStandby {
					standby.End()
				}

				s.Server.Hooks(fakeapi.Hooks{})
				s.Apply()
				if tc.replacesLeader || tc.replacesStandby {
					s.StartLeader()
				}

				expectOwner(s, "shop", false)
			})
		})
	}
}

func TestHostOwner_StandbyOutweighsEarlierCheckpoint(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		s.Remove("Ingress", "shop/web")
		s.Restart()
		s.Start("standby")
		Pass(Throttle)
		s.SetTag("shop", "")
		Pass(time.Second)
		s.AddHost("blog", "shop.example")
		Pass(3 * Throttle)

		s.CrashLeader()
		forgeOutcomes(s, `"shop":["shop.example"]`, `"shop":[]`)

		expectOwner(s, "shop", false)
	})
}

func TestHostOwner_MovedHostDoesNotReturn(t *testing.T) {
	for name, tc := range effort.Cases(map[string]struct {
		// isStale means that the standby reads no checkpoint after the move.
		isStale    bool
		disrupt    func(s *Tenants, standby *Process)
		wantReport bool
	}{
		"earlier checkpoint": {wantReport: true, disrupt: func(s *Tenants, standby *Process) {
			killControllers(s, s.Leader, standby)
			forgeOutcomes(s, `"blog.example","shop.example"`, `"blog.example"`)
			s.Restart()
		}},
		"damaged checkpoint and stale standby": {isStale: true, disrupt: func(s *Tenants, _ *Process) {
			s.CrashLeader()
			deleteStoredSecrets(s)
		}},
		"only a stale standby": {isStale: true, wantReport: true, disrupt: func(s *Tenants, _ *Process) {
			deleteTemplateAndCheckpoints(s)
			killControllers(s, s.Leader)
			s.Apply()
		}},
		"only a current standby": {disrupt: func(s *Tenants, _ *Process) {
			deleteTemplateAndCheckpoints(s)
			killControllers(s, s.Leader)
			s.Apply()
		}},
	}) {
		t.Run(name, func(t *testing.T) {
			RunTenants(t, func(_ *testing.T, s *Tenants) {
				s.Issue("edge/default", nil)
				s.Restart()
				standby := s.Start("standby")
				Pass(2 * Throttle)

				s.FailRequests(errors.New("unavailable"), func(c fakeapi.Call) bool {
					return tc.isStale && c.Client == standby.Name && c.Resource == "haproxycfgs"
				})
				moveHostToBlog(s)
				Pass(3 * Throttle)
				s.Always("blog keeps the host", shopHostServedBy("blog"))

				tc.disrupt(s, standby)

				expectOwner(s, "blog", tc.wantReport)
			})
		})
	}
}

func TestHostOwner_ReinstalledSiteKeepsHostDespiteStaleStandby(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		contestWithOlderIngress(s)
		standby := s.Start("standby")
		Pass(time.Minute)
		s.FailRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Client == standby.Name && c.Resource == "haproxycfgs" })
		s.Remove("Ingress", "shop/web")
		Pass(time.Second)
		s.SetTag("shop", "")
		Pass(time.Second)

		deleteTemplateAndCheckpoints(s)
		killControllers(s, s.Leader)
		s.Apply()

		expectOwner(s, "shop", false)
	})
}

func TestHostOwner_SurvivesDamageDuringRollback(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		s.Remove("Ingress", "shop/web")
		s.Restart()
		good := s.FirstCheckpoint()
		s.EnableTLS("shop")
		Pass(time.Second)
		s.AddHost("blog", "shop.example")
		Pass(2 * Throttle)
		s.SetPin(good)
		Pass(time.Minute)

		s.Restart(func() {
			deleteStoredSecrets(s) // the pinned checkpoint has none
			s.SetPin("")
		})

		expectOwner(s, "shop", false)
	})
}

func TestLostHostOwners_EachContestedHostIsReported(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(_ *testing.T, s *Tenants) {
		var paths []string
		for i := range 60 {
			paths = append(paths, fmt.Sprintf("site-%d.contested.example/", i))
		}
		s.SetRules("shop/many", "[]", append(paths, "*.wild.example/")...)
		s.Restart()
		s.SetRules("blog/many", "[]", append(paths, "below.wild.example/")...)
		Pass(time.Minute)

		RecreatedBetweenLeaders.Do(s)
		Pass(time.Minute)

		for _, path := range append(paths, "below.wild.example/") {
			s.ExpectWarning(ownersLost, strings.TrimSuffix(path, "/")+" (namespace ")
		}
	})
}

func TestLostHostOwners_AreNotReportedForNewFleet(t *testing.T) {
	for name, prepare := range effort.Cases(map[string]func(*Tenants){
		"first installation": func(s *Tenants) { s.AddHost("blog", "shop.example") },
		"reinstallation": func(s *Tenants) {
			contestWithOlderIngress(s)
			s.Leader.End()
			deleteTemplateAndCheckpoints(s)
			s.DeleteProxy(s.Pod)
			s.Pod = s.AddProxy()
		},
	}) {
		t.Run(name, func(t *testing.T) {
			RunTenants(t, func(_ *testing.T, s *Tenants) {
				prepare(s)
				Pass(time.Minute)
				setReady(s, corev1.ConditionFalse)

				s.Launch()
				s.ExpectUp(Promptly, "blog")
				setReady(s, corev1.ConditionTrue)
				s.Restart()

				expectOwner(s, "blog", false)
			})
		})
	}
}

func setReady(s *Tenants, status corev1.ConditionStatus) {
	ctx := s.T.Context()
	pod, err := s.Core.CoreV1().Pods(Namespace).Get(ctx, s.Pod.Name, metav1.GetOptions{})
	s.Must(err)
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: status}}
	_, err = s.Core.CoreV1().Pods(Namespace).UpdateStatus(ctx, pod, metav1.UpdateOptions{})
	s.Must(err)
}
