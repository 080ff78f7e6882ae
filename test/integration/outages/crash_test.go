//go:build integration

package outages

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// crashInterval is how often the scenario looks for controllers that watch the Ingresses. A restarted controller
// may acquire the Lease at once, and must be killed before it deploys.
const crashInterval = 50 * time.Millisecond

// Both controllers are killed whenever they list the Ingresses, as if they ran out of memory. The
// recovery controller must keep the endpoints live, and start an added proxy.
func controllersCrashInLoop(s *scenario) (repair func()) {
	s.requireSignals()
	s.serve(s.newHTTPSSite(bystander, "shop"))
	s.awaitRecoverable()

	stop := inBackground(s.t, func(ctx context.Context) {
		wait.UntilWithContext(ctx, s.killControllersThatWatchIngresses, crashInterval)
	})
	s.await("both controllers have crashed", func(ctx context.Context) error {
		pods, err := s.pods(ctx, controllerSelector)
		for _, pod := range pods {
			if pod.Status.ContainerStatuses[0].RestartCount == 0 {
				return fmt.Errorf("%s has not restarted", pod.Name)
			}
		}
		return err
	})
	s.addProxyWithoutLeader()
	s.awaitView("the fleet is not Ready", func(status *views.DeploymentIntentStatus) error {
		if meta.IsStatusConditionTrue(status.Conditions, views.ConditionReady) {
			return errors.New("it is Ready")
		}
		return nil
	})

	// Replace the pods, so that the repair does not wait for their restart backoff.
	stop()
	s.restartControllers(nil)
	return func() {}
}

// The controllers are scaled to zero. Endpoints must stay live, an added proxy must start, and the view must say both
// that it would and that nothing is rendered.
func noControllerRuns(s *scenario) (repair func()) {
	s.serve(s.newHTTPSSite(bystander, "shop"))
	s.awaitRecoverable()
	standsIn := func(status *views.DeploymentIntentStatus) error {
		if status.Leader != "" || status.StartFrom != "Checkpoint" {
			return fmt.Errorf("the leader is %q, and new pods start from %q", status.Leader, status.StartFrom)
		}
		return verdict{views.ConditionRendering: "False/NoLeader", views.ConditionRecoverable: "True"}.check(status)
	}
	s.restartControllers(func() {
		s.awaitView("the recovery controller would start a pod", standsIn)
		s.addProxyWithoutLeader()
		s.awaitView("the recovery controller would start another pod", standsIn)
	})
	return func() {}
}

// Checkpoints keep up with a busy fleet. Both controllers die shortly after a change, and the recovery controller must
// start a proxy that serves it.
func controllersKilledAfterChange(s *scenario) (repair func()) {
	const (
		applications   = 100
		changes        = 6
		changeInterval = 3 * time.Second
		killDelay      = 2 * time.Second
	)
	s.requireSignals()
	var sites, added []*site
	for i := range applications {
		sites = append(sites, s.newHTTPSSite(bystander, fmt.Sprint("shop-", i)))
	}
	for i := range changes {
		added = append(added, s.newHTTPSSite(tenant, fmt.Sprint("added-", i)))
	}
	s.serve(sites...)
	s.awaitRecoverable()
	controllers, err := s.readyPods(s.t.Context(), controllerSelector)
	must(s.t, err)

	for _, site := range added {
		time.Sleep(changeInterval)
		s.put(ingresses, site.manifest())
	}
	time.Sleep(killDelay)
	s.killWithoutReplacement(controllers)

	s.restartControllers(func() {
		s.keepServing(added...)
		s.addProxyWithoutLeader()
	})
	return func() {}
}

// Both controllers die at the moment when the first proxy enforces a new allow list. A new proxy must enforce it too.
func controllersKilledDuringChange(s *scenario) (repair func()) {
	s.requireSignals()
	s.crashWhileClosing(s.newClosingSite("admin"), "True", func() {})
	return func() {}
}

// This is the worst case of controllersKilledDuringChange: the change has no checkpoint, and has missed one proxy.
func controllersKilledWithPodBehind(s *scenario) (repair func()) {
	s.requireSignals()
	admin := s.newClosingSite("admin")
	allowCheckpoints := s.denyCheckpoints()
	proxies, err := s.readyPods(s.t.Context(), proxySelector)
	must(s.t, err)
	behind := &proxies[0]
	resumeChurn := sync.OnceFunc(s.churn.pause()) // a frozen agent follows no endpoints
	defer resumeChurn()
	s.awaitLiveEndpoints()
	must(s.t, signalContainer(behind, "agent", syscall.SIGSTOP))
	// If the agent continued, it would apply the request that waits in its socket.
	restartAgent := sync.OnceFunc(func() { must(s.t, signalContainer(behind, "agent", syscall.SIGKILL)) })
	defer restartAgent()
	s.crashWhileClosing(admin, "True/DeltaStored", func() {
		restartAgent()
		allowCheckpoints()
		s.awaitVerdict(verdict{views.ConditionRendering: "False/NoLeader", views.ConditionRehearsed: "True"})
		resumeChurn()
		must(s.t, s.client.checkProtection(s.t.Context(), behind, protectionCheck{site: admin.site, status: http.StatusOK}))
		if out, err := s.plugin("verify"); err != nil || !strings.Contains(out, "DeltaStored") {
			s.t.Errorf("verify returned %v, want it to verify the delta", err)
		}
		if out, _ := s.plugin("status"); !strings.Contains(out, behind.Name+" (behind") {
			s.t.Error("the status does not name the proxy that is behind")
		}
	})
	return func() {}
}

// crashWhileClosing applies a site's allow list, and kills the controllers as soon as one proxy enforces it. After
// afterCrash, it adds a proxy and expects the verdict recoverable. The controllers then return, and all proxies must converge.
func (s *scenario) crashWhileClosing(admin *closingSite, recoverable string, afterCrash func()) {
	s.t.Helper()
	defer admin.stopRequests()
	ctx := s.t.Context()
	controllers, err := s.readyPods(ctx, controllerSelector)
	must(s.t, err)
	old, err := s.readyPods(ctx, proxySelector)
	must(s.t, err)
	s.put(ingresses, admin.manifest())
	select {
	case <-admin.closed:
	case <-time.After(*waitLimit):
		s.t.Fatal("no proxy applied the allow list")
	}
	s.killWithoutReplacement(controllers)

	s.restartControllers(func() {
		afterCrash()
		s.addProxyWithoutLeader()
		s.awaitVerdict(verdict{views.ConditionRendering: "False/NoLeader", views.ConditionRecoverable: recoverable})
		must(s.t, s.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
			if slices.ContainsFunc(old, func(o corev1.Pod) bool { return o.UID == proxy.UID }) {
				return nil
			}
			denied := protectionCheck{site: admin.site, status: http.StatusForbidden}
			return errors.Join(s.client.checkProtection(ctx, proxy, denied), s.checkAppliedIntent(ctx, proxy))
		}))
	})
	s.keepServing(admin.site)
}

// killWithoutReplacement kills the controllers, and leaves their Deployment at zero replicas.
func (s *scenario) killWithoutReplacement(controllers []corev1.Pod) {
	s.t.Helper()
	// Freeze the controllers until the Deployment is scaled down, so that they neither drain nor get replaced.
	for i := range controllers {
		must(s.t, signalContainer(&controllers[i], "controller", syscall.SIGSTOP))
	}
	must(s.t, s.scale(s.t.Context(), controllerDeployment, 0))
	s.awaitRolledOut(controllerDeployment)
	s.killPods(controllerSelector)
}

// addProxyWithoutLeader adds a proxy, which the recovery controller must start. All proxies must then serve the newest
// endpoints, which the checkpoint cannot know.
func (s *scenario) addProxyWithoutLeader() {
	s.t.Helper()
	began := time.Now()
	must(s.t, s.scale(s.t.Context(), proxyDeployment, proxyReplicas+1))
	s.awaitRolledOut(proxyDeployment)
	s.report("the added proxy was Ready after %.0f s", time.Since(began).Seconds())
	s.moveApplication()
	s.await("all proxies serve the newest endpoints", s.served(s.traffic.watched()...))
	s.await("an event says that no controller led", func(ctx context.Context) error {
		events, err := s.core.Events(fleetNamespace).List(ctx, metav1.ListOptions{FieldSelector: "reason=RetainedConfigActive"})
		if err != nil {
			return err
		}
		for _, event := range events.Items {
			if strings.Contains(event.Message, "NoLeader") && event.CreationTimestamp.Unix() >= began.Unix() {
				return nil
			}
		}
		return errors.New("there is none")
	})
}

// stopRecoveryController stops the recovery controller. The caller must defer restart.
func (s *scenario) stopRecoveryController() (restart func()) {
	s.t.Helper()
	must(s.t, s.scale(s.t.Context(), recoveryDeployment, 0))
	s.await("the recovery controller has stopped", func(ctx context.Context) error {
		pods, err := s.pods(ctx, recoverySelector)
		if err == nil && len(pods) > 0 {
			return fmt.Errorf("%s still exists", pods[0].Name)
		}
		return err
	})
	return func() {
		must(s.t, s.scale(s.t.Context(), recoveryDeployment, 1))
		s.awaitRolledOut(recoveryDeployment)
	}
}

// killControllersThatWatchIngresses kills the process of each controller that has opened that watch.
func (s *scenario) killControllersThatWatchIngresses(ctx context.Context) {
	pods, _ := s.pods(ctx, controllerSelector) // the next round tries again
	for i := range pods {
		pod := &pods[i]
		metrics, err := s.core.Pods(fleetNamespace).ProxyGet("http", pod.Name, controllerMetricsPort, "/metrics", nil).DoRaw(ctx)
		if err != nil || !bytes.Contains(metrics, []byte(`holdfast_controller_stale_inputs{resource="ingresses"}`)) {
			continue
		}
		if err := signalContainer(pod, "controller", syscall.SIGKILL); err != nil {
			s.t.Logf("killing the process of %s: %v", pod.Name, err)
		}
	}
}

// programs has the program that each container of the fleet runs.
var programs = map[string]string{"controller": "holdfast-controller", "agent": "holdfast-agent", "auth": "holdfast-auth", "haproxy": "haproxy"}

// signalContainer sends a signal to a container of the fleet. The pod stays, and restarts it if it exits.
func signalContainer(pod *corev1.Pod, name string, signal syscall.Signal) error {
	if *kubeContext != "" {
		id := strings.TrimPrefix(owncluster.ContainerStatus(pod, name).ContainerID, "containerd://")
		return controlNode("on", pod.Spec.NodeName, "ctr", "-n", "k8s.io", "tasks", "kill", "--signal="+strconv.Itoa(int(signal)), id)
	}
	process, err := owncluster.MainProcess(pod.Name, programs[name])
	if err != nil {
		return err
	}
	return syscall.Kill(process.PID, signal)
}
