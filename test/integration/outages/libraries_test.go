//go:build integration

package outages

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// This file has the Helm upgrades that change the built-in template. They run in the development cluster.

const (
	chartSource = "../../../charts/holdfast"
	// podAddress is needed because all pods of the development cluster share one network namespace.
	podAddress = `--set-json=spec.ingress.listeners.addresses=["${POD_IP}"]`

	// The builds of hack/test/library-builds.sh. The harmless one responds to /marker with its name.
	harmlessBuild = "harmless"
	denyAllBuild  = "deny-all"
	// These differ from currentBuild only in Go code. The first misspells the rows of allow lists, and the others change no output.
	wrongKeyBuild = "wrong-key"
	firstPatch    = "patch-1"
	secondPatch   = "patch-2"
	thirdPatch    = "patch-3"
	// currentBuild has no directory, so all its programs are those of make build.
	currentBuild = "current"
)

// upgradeArgs returns the Helm arguments that install a build, or upgrade to it. The development cluster ignores
// images, so PATH selects the programs. The controllers still see that the proxies' images differ.
func upgradeArgs(chartDir, build string, flags ...string) []string {
	programs := path.Dir(previousPrograms)
	args := []string{
		"upgrade", "--install", "holdfast", chartDir, "--create-namespace", "--reset-values", "--disable-openapi-validation",
		"--set=apiserver.replicaCount=1," + shortStopDelays, "--set=proxy.image.tag=" + build,
	}
	for _, container := range []string{"controller", "apiserver", "issuer", "proxy.agent", "proxy.auth"} {
		args = append(args, fmt.Sprintf(`--set-json=%s.extraEnv=[{"name": "PATH", "value": "%[2]s/%[3]s:%[2]s/containers:%[2]s:/usr/sbin:/usr/bin"}]`, container, programs, build))
	}
	return append(args, flags...)
}

// installBuild runs Helm in the development cluster, after removing the CRDs and PriorityClasses that it starts with.
func installBuild(t *testing.T, args ...string) {
	t.Helper()
	kubectl(t, "", "delete", "-k", "../../../manifests/base/crd")
	builtHelm().run(t, args...)
}

// expectHelmFailure checks that Helm fails, and that its output contains the given strings.
func (s *scenario) expectHelmFailure(args []string, want ...string) {
	s.t.Helper()
	output, err := builtHelm().command(args...).CombinedOutput()
	s.t.Logf("helm %s:\n%s", args[0], output)
	if err == nil || !containsAll(string(output), want...) {
		s.t.Errorf("helm %s ended with %v, want a failure with %q", args[0], err, want)
	}
}

// visitReadyProxies is like requestEveryProxy, but follows the Ready pods through a rollout, as a Service does.
// It logs each series of failures separately, because the only busy pod of a rollout can have several trials.
func (s *scenario) visitReadyProxies(request proxyRequest) (stop func() map[string]*requestLog) {
	const requestsPerRound = 8
	logs := map[string]*requestLog{}
	ongoing := map[string]*requestLog{}
	stopRequests := inBackground(s.t, func(ctx context.Context) {
		wait.NonSlidingUntilWithContext(ctx, func(ctx context.Context) {
			ctx = context.WithoutCancel(ctx)
			if err := s.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
				for range requestsPerRound {
					began := time.Now()
					err := request(ctx, proxy)
					if err == nil {
						delete(ongoing, proxy.Name)
						continue
					}
					if ongoing[proxy.Name] == nil {
						ongoing[proxy.Name] = &requestLog{}
						logs[fmt.Sprint(proxy.Name, "/", len(logs))] = ongoing[proxy.Name]
					}
					ongoing[proxy.Name].record(began, err)
				}
				return nil
			}); err != nil {
				s.traffic.record(err)
			}
		}, trafficInterval)
	})
	return func() map[string]*requestLog { stopRequests(); return logs }
}

// keepBusy sends enough requests for a canary to observe. None may fail.
func (s *scenario) keepBusy(target *site) {
	s.visitReadyProxies(func(ctx context.Context, proxy *corev1.Pod) error {
		s.traffic.record(s.client.check(ctx, proxy, target, 0))
		return nil
	})
}

func TestLibraryUpgrade_PassesThroughCanary(t *testing.T) {
	requireMode(t, "library-upgrade")
	requireOwnCluster(t)
	installBuild(t, upgradeArgs(chartSource, currentBuild, podAddress)...)
	suite := newSuite(t)
	suite.run(t, "CodeKeepsOutput", codeKeepsOutput)
	suite.run(t, "CodeDeniesAll", codeDeniesAll)
	suite.run(t, "HarmlessLibrary", harmlessLibrary)
	suite.run(t, "LibraryDeniesAll", libraryDeniesAll)
}

// Two releases render the same output, and neither has a canary. The second arrives while a harmful edit is held.
func codeKeepsOutput(s *scenario) (repair func()) {
	s.serve(s.newHTTPSSite(bystander, "shop"))
	s.expectNoCanary(firstPatch, func(args []string) { builtHelm().run(s.t, args...) })

	s.rejectByTraffic(withRule(denyAll))
	s.expectNoCanary(secondPatch, func(args []string) { s.expectHelmFailure(args, "CanaryFailed") })
	s.serve(s.newSite(tenant, "new"))
	s.awaitLockoutRejected()
	return s.restoreTemplate
}

// expectNoCanary checks that a build takes over the fleet's output as it is.
func (s *scenario) expectNoCanary(build string, runHelm func(args []string)) {
	s.t.Helper()
	before, err := s.readIntent(s.t.Context())
	must(s.t, err)

	runHelm(upgradeArgs(chartSource, build, podAddress))
	s.awaitRolledOut(controllerDeployment, proxyDeployment)

	after, err := s.readIntent(s.t.Context())
	must(s.t, err)
	if !strings.HasSuffix(after.Inputs.Release, "+"+build) || after.Inputs.Template == before.Inputs.Template {
		s.t.Errorf("release %s has recorded revision %s, want a new revision of %s", after.Inputs.Release, after.Inputs.Template, build)
	}
	if after.PlanID != before.PlanID || !after.CanaryEnded.Equal(before.CanaryEnded) {
		s.t.Errorf("the plan is %s and the last canary ended at %s, want %s and %s", after.PlanID, after.CanaryEnded, before.PlanID, before.CanaryEnded)
	}
	s.report("%s replaced %s", after.Inputs.Release, before.Inputs.Release)
}

// The built-in template's rules are unchanged, but no longer find the rows of the default allow list.
func codeDeniesAll(s *scenario) (repair func()) {
	s.editTemplate(withDefaultAnnotation("allowlist-source-range", "127.0.0.0/8,10.0.0.0/8"))
	s.awaitCondition(v1alpha1.ConditionReady, metav1.ConditionTrue)
	s.rejectAndReturn(wrongKeyBuild)
	return s.restoreTemplate
}

// The built-in template changes twice without a failed request. The second time, an edit is held, which Helm reports.
func harmlessLibrary(s *scenario) (repair func()) {
	s.serve(s.newHTTPSSite(bystander, "shop"))
	s.keepBusy(s.background)
	time.Sleep(warmUp)
	s.expectObservedCanary(harmlessBuild, func(args []string) { builtHelm().run(s.t, args...) })

	s.editTemplate(withRule(denyAll), addTemplateError)
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, "noSuchValue")
	s.expectObservedCanary(thirdPatch, func(args []string) { s.expectHelmFailure(args, "noSuchValue") })
	s.awaitCondition(v1alpha1.ConditionValidated, metav1.ConditionFalse, "noSuchValue")
	s.serve(s.newSite(tenant, "new"))
	return s.restoreTemplate
}

// expectObservedCanary checks that a build's built-in template reaches every proxy, but that only one runs it at a time until its
// traffic has been observed.
func (s *scenario) expectObservedCanary(build string, runHelm func(args []string)) {
	s.t.Helper()
	checkLibrary := func(ctx context.Context, proxy *corev1.Pod) error {
		got, err := s.client.get(ctx, proxy, s.background, "/marker")
		if err == nil && (got.Body == harmlessBuild) != (build == harmlessBuild) {
			return fmt.Errorf("%s runs the previous library", proxy.Name)
		}
		return err
	}
	var onOne, onSeveral time.Time
	isObserved := false
	stop := inBackground(s.t, func(ctx context.Context) {
		// The scenario's traffic reports failed requests, and the view is unavailable while its server is replaced.
		_ = wait.PollUntilContextCancel(ctx, trafficInterval, true, func(ctx context.Context) (bool, error) {
			_ = s.checkView(ctx, func(status *views.DeploymentIntentStatus) error {
				isObserved = isObserved || status.Canary != nil && strings.Contains(status.Canary.Message, "observes")
				return nil
			})
			proxies, _ := s.pods(ctx, proxySelector)
			upgraded := slices.DeleteFunc(proxies, func(proxy corev1.Pod) bool { return checkLibrary(ctx, &proxy) != nil })
			if len(upgraded) > 0 && onOne.IsZero() {
				onOne = time.Now()
			}
			onSeveral = time.Now()
			return len(upgraded) > 1, nil
		})
	})
	began := time.Now()
	runHelm(upgradeArgs(chartSource, build, podAddress))
	took := time.Since(began)
	s.await("every proxy runs the new library", func(ctx context.Context) error {
		return s.client.everyProxy(ctx, func(proxy *corev1.Pod) error { return checkLibrary(ctx, proxy) })
	})
	stop()
	alone := onSeveral.Sub(onOne)
	s.report("the upgrade to %s took %.0f s, and a second proxy got its library %.1f s after the first", build, took.Seconds(), alone.Seconds())
	if !isObserved || onOne.IsZero() || alone < api.ObservationTime/2 {
		s.t.Errorf("the library spread after %s, and a canary was observed before that: %t", alone, isObserved)
	}
}

func libraryDeniesAll(s *scenario) (repair func()) {
	s.rejectAndReturn(denyAllBuild)
	return func() {}
}

// rejectAndReturn upgrades to a harmful build. Only the canaries fail requests. The fleet then serves its checkpoint with
// live endpoints, until Helm rolls back, which needs no override.
func (s *scenario) rejectAndReturn(build string) {
	s.stopTraffic()
	stopVisitors := s.visitReadyProxies(func(ctx context.Context, proxy *corev1.Pod) error { return s.client.check(ctx, proxy, s.background, 0) })
	time.Sleep(warmUp)
	s.expectHelmFailure(upgradeArgs(chartSource, build, podAddress), "the controller rejected it", "CanaryFailed", build)
	trials := stopVisitors()
	s.expectShortTrials(trials)
	var total time.Duration
	for _, trial := range trials {
		total += trial.lastFailure.Sub(trial.firstFailure)
	}
	// A trial is repeated if the rollout replaces its pod.
	if limit := 3 * api.ObservationTime; total == 0 || total > limit {
		s.t.Errorf("the trials failed requests for %s, want more than 0 and at most %s", total, limit)
	}

	s.startTraffic()
	s.keepBusy(s.background)
	_, _ = s.plugin("status") // for the log
	s.addProxy()
	s.moveApplication()
	builtHelm().run(s.t, "rollback", "holdfast")
	s.serve(s.newSite(tenant, "new"))
}
