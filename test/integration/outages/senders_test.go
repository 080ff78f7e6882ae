//go:build integration

package outages

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// This file has the scenarios in which the senders of endpoints fail.

const senderSelector = "app.kubernetes.io/name in (holdfast-controller, holdfast-recovery)"

func senderKilled(s *scenario) (repair func()) {
	s.requireSignals()
	awaitRestart := s.killContainer(s.followedSender(), "controller")
	s.reportMove()
	awaitRestart()
	return func() {}
}

// The sender's connections stay open. When it continues, it must not bring back the addresses that it last knew.
func senderFrozen(s *scenario) (repair func()) {
	s.requireSignals()
	sender := s.followedSender()
	must(s.t, signalContainer(sender, "controller", syscall.SIGSTOP))
	thaw := sync.OnceFunc(func() { must(s.t, signalContainer(sender, "controller", syscall.SIGCONT)) })
	s.t.Cleanup(thaw)
	s.reportMove()
	return func() {
		thaw()
		s.awaitRolledOut(controllerDeployment, recoveryDeployment)
		s.moveApplication()
	}
}

// The sender keeps sending heartbeats, but its watches silently receive nothing.
func senderCutOff(s *scenario) (repair func()) {
	s.requireDevCluster("changes the routing rules of the pods' network")
	reconnect := s.dropAPIServerPackets(s.followedSender())
	s.reportMove()
	return func() {
		reconnect()
		s.moveApplication()
	}
}

func (s *scenario) reportMove() {
	s.t.Helper()
	s.report("every proxy served the new endpoint after %.1f s", s.moveApplication().Seconds())
}

// firstProxy returns a Ready proxy that is not about to be removed.
func (s *scenario) firstProxy() *corev1.Pod {
	s.t.Helper()
	s.awaitRolledOut(proxyDeployment)
	proxies, err := s.readyPods(s.t.Context(), proxySelector)
	must(s.t, err)
	if len(proxies) == 0 {
		s.t.Fatal(errNoProxy)
	}
	return &proxies[0]
}

var followingSender = regexp.MustCompile(`"Following a sender of endpoints".* sender="([^"]+)"`)

// followedSender returns the pod from which one of the proxies gets its endpoints. It reads the agent's log, because
// the NetworkPolicy lets only controllers request the agent's state.
func (s *scenario) followedSender() *corev1.Pod {
	s.t.Helper()
	s.awaitRolledOut(controllerDeployment, recoveryDeployment)
	pods := s.core.Pods(fleetNamespace)
	log, err := pods.GetLogs(s.firstProxy().Name, &corev1.PodLogOptions{Container: "agent"}).DoRaw(s.t.Context())
	must(s.t, err)
	found := followingSender.FindAllStringSubmatch(string(log), -1)
	if len(found) == 0 {
		s.t.Fatal("the agent has not logged its sender")
	}
	sender, err := pods.Get(s.t.Context(), found[len(found)-1][1], metav1.GetOptions{})
	must(s.t, err)
	s.t.Logf("the followed sender is %s, and the leader is %s", sender.Name, s.leaseHolder())
	return sender
}

// dropAPIServerPackets drops all packets of a controller's open connections to kube-apiserver. The pods of the
// development cluster share one network namespace, so only the port identifies the controller.
func (s *scenario) dropAPIServerPackets(pod *corev1.Pod) (undo func()) {
	s.t.Helper()
	if _, err := exec.LookPath("ip"); err != nil {
		s.t.Skip("this scenario needs the package iproute2")
	}
	run := func(program, args string) string {
		out, err := owncluster.Output(exec.Command(program, strings.Fields(args)...))
		must(s.t, err)
		return out
	}
	controller, err := owncluster.MainProcess(pod.Name, "holdfast-controller")
	must(s.t, err)
	localPort := regexp.MustCompile(fmt.Sprintf(`:(\d+) +\S+:443 .*pid=%d,`, controller.PID))
	var rules []string
	for _, found := range localPort.FindAllStringSubmatch(run("ss", "-Htnp"), -1) {
		rules = append(rules, "pref 1 ipproto tcp blackhole dport 443 sport "+found[1], "pref 1 ipproto tcp blackhole sport 443 dport "+found[1])
	}
	if len(rules) == 0 {
		s.t.Fatalf("%s has no connection to kube-apiserver", pod.Name)
	}
	// By default, local addresses are looked up before all other rules.
	rules = append(rules, "pref 2 lookup local")
	for _, rule := range rules {
		run("ip", "rule add "+rule)
	}
	run("ip", "rule del pref 0")
	undo = sync.OnceFunc(func() {
		run("ip", "rule add pref 0 lookup local")
		for _, rule := range rules {
			run("ip", "rule del "+rule)
		}
	})
	s.t.Cleanup(undo)
	return undo
}

// HAProxy starts with the endpoints that arrived after its last reload, even without its agent.
func haproxyRestartsWithoutSender(s *scenario) (repair func()) {
	const filesUpdatedWithin = 5 * time.Second
	s.requireSignals()
	proxy := s.firstProxy()
	s.withoutSenders(func() {
		time.Sleep(filesUpdatedWithin)
		s.stopTraffic() // requests through the killed HAProxy would fail
		must(s.t, signalContainer(proxy, "agent", syscall.SIGSTOP))
		defer func() { must(s.t, signalContainer(proxy, "agent", syscall.SIGCONT)) }()
		awaitRestart := s.killContainer(proxy, "haproxy")
		awaitRestart()
		must(s.t, s.client.check(s.t.Context(), proxy, s.background, s.background.app.revision()))
		s.startTraffic()
	})
	return func() {}
}

// A restarted agent keeps the servers that it had.
func agentRestartsWithoutSender(s *scenario) (repair func()) {
	s.requireSignals()
	proxy := s.firstProxy()
	stop := s.requestWithoutFailures(s.background)
	s.withoutSenders(func() {
		awaitRestart := s.killContainer(proxy, "agent")
		awaitRestart()
		time.Sleep(reloadPause) // leaves the agent time to change HAProxy
	})
	stop()
	return func() {}
}

// withoutSenders moves the background application, stops all senders, calls meanwhile, and starts them again.
func (s *scenario) withoutSenders(meanwhile func()) {
	s.t.Helper()
	defer s.churn.pause()()
	s.rollOut(s.background)
	restart := s.stopRecoveryController()
	defer restart()
	s.restartControllers(meanwhile)
}

// killContainer kills a container. The returned function waits until it has restarted and is ready.
func (s *scenario) killContainer(pod *corev1.Pod, name string) (awaitRestart func()) {
	s.t.Helper()
	must(s.t, signalContainer(pod, name, syscall.SIGKILL))
	return func() { s.awaitRestart(pod, name) }
}

// awaitRestart waits until a container has restarted since pod was read, and is ready.
func (s *scenario) awaitRestart(pod *corev1.Pod, name string) {
	s.t.Helper()
	restarts := owncluster.ContainerStatus(pod, name).RestartCount
	s.await("the container "+name+" has restarted", func(ctx context.Context) error {
		now, err := s.core.Pods(fleetNamespace).Get(ctx, pod.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if c := owncluster.ContainerStatus(now, name); !c.Ready || c.RestartCount == restarts {
			return fmt.Errorf("ready is %t after %d restarts", c.Ready, c.RestartCount)
		}
		return nil
	})
}

// etcd is restored without a revision bump, so later changes have lower resourceVersions than the senders have seen.
func etcdRestored(s *scenario) (repair func()) {
	const lostRevisions = 1000
	// leaseSeenWithin covers a renewal of the leader's Lease, and the standby's next read of it.
	const leaseSeenWithin = 7 * time.Second
	s.requireDevCluster("replaces the data of etcd")
	defer s.churn.pause()()
	s.awaitReplicas(proxyWorkload)
	s.rollOut(s.background)
	s.awaitRolledOut(controllerDeployment)
	controllers, err := s.readyPods(s.t.Context(), controllerSelector)
	must(s.t, err)
	restore := owncluster.SnapshotEtcd(s.t, "etcdutl snapshot restore snapshot.db --data-dir restored", "etcd", "kube-apiserver", "kube-controller-manager")
	for i := range lostRevisions {
		s.put(configMaps, fmt.Sprintf(`{apiVersion: v1, kind: ConfigMap, metadata: {namespace: %s, name: counter}, data: {count: "%d"}}`, tenant, i))
	}
	time.Sleep(leaseSeenWithin)
	// The previous endpoint keeps responding, because the snapshot lists it.
	must(s.t, s.background.app.replaceEndpoint(s.t.Context(), s.cluster, s.backendIP))
	s.awaitLiveEndpoints()

	stop := s.requestWithoutFailures(s.background)
	s.stopTraffic() // the usual clients need kube-apiserver to find the proxies
	restore()
	owncluster.Eventually(s.t, "kube-apiserver serves the snapshot", setupLimit, func(ctx context.Context) error {
		list, err := s.core.ConfigMaps(tenant).List(ctx, metav1.ListOptions{FieldSelector: "metadata.name=counter"})
		if err == nil && len(list.Items) > 0 {
			return errors.New("a later object exists")
		}
		return err
	})
	began := time.Now()
	s.rollOut(s.background)
	s.report("every proxy served a new endpoint %.1f s after kube-apiserver was back", time.Since(began).Seconds())
	s.startTraffic()
	// Each controller exits when it sees that the Lease's resourceVersion has decreased.
	for i := range controllers {
		s.awaitRestart(&controllers[i], "controller")
	}
	stop()
	return func() {}
}
