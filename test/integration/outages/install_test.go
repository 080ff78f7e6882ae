//go:build integration

package outages

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	systemNamespace = "holdfast-system"
	// installedLabel marks the namespaces into which these tests may install the chart.
	installedLabel = "holdfast-e2e"
	// shortStopDelays are chart values that speed up the replacement of proxies.
	shortStopDelays = "proxy.preStopSleepSeconds=8,proxy.terminationGracePeriodSeconds=23"
)

// workload is a Deployment of the chart that has two replicas.
type workload struct{ namespace, deployment, selector string }

var (
	proxyWorkload      = workload{fleetNamespace, proxyDeployment, proxySelector}
	controllerWorkload = workload{fleetNamespace, controllerDeployment, controllerSelector}
	apiServerWorkload  = workload{systemNamespace, "holdfast-apiserver", "app.kubernetes.io/name=holdfast-apiserver"}
	workloads          = []workload{proxyWorkload, controllerWorkload, apiServerWorkload}
)

// builtHelm returns the Helm 4 binary that make builds.
func builtHelm() helmClient { return helmClient(owncluster.Binary("helm")) }

// upgradeChart installs or upgrades the release, and waits until it is ready.
func upgradeChart(t *testing.T, flags ...string) {
	t.Helper()
	builtHelm().run(t, slices.Concat([]string{"upgrade", "--install", "holdfast", *chart, "--reset-values"}, pullSecretFlags(), flags)...)
}

func pullSecretFlags() []string {
	if *credentials == "" {
		return nil
	}
	return []string{"--set", "global.imagePullSecrets[0].name=" + pullSecret}
}

// installChart installs the chart with its default values.
func installChart(t *testing.T) {
	t.Helper()
	prepareNamespaces(t)
	builtHelm().uninstall(t) // an earlier run leaves its release in an existing cluster
	if *nodeScript != "" {
		defer connect(t).reserveCPU(t)()
	}
	upgradeChart(t)
}

// prepareNamespaces creates the release's namespaces with their pull secrets. It refuses a cluster
// in which someone else installed Holdfast.
func prepareNamespaces(t *testing.T) {
	t.Helper()
	if kubectl(t, "", "get", "namespaces", "-l", installedLabel, "-o", "name") == "" {
		taken := kubectl(t, "", "get", "--ignore-not-found", "-o", "name", "namespace/"+fleetNamespace, "namespace/"+systemNamespace,
			"namespace/"+suiteNamespace, "namespace/"+tenant, "namespace/"+bystander, "crd/haproxycfgs.haproxy-haptic.org")
		if taken != "" {
			t.Fatalf("context %s is not disposable, because it has:\n%s", *kubeContext, taken)
		}
	}
	for _, name := range []string{systemNamespace, fleetNamespace} {
		applyManifests(t, restrictedNamespace(name))
		createPullSecret(t, name)
	}
	// The backend runs the release's HAProxy image.
	applyManifests(t, object{"apiVersion": "v1", "kind": "Namespace", "metadata": object{"name": suiteNamespace}}.String())
	createPullSecret(t, suiteNamespace)
}

// restrictedNamespace returns a namespace that enforces the Pod Security Standard "restricted".
func restrictedNamespace(name string) string {
	return object{"apiVersion": "v1", "kind": "Namespace", "metadata": object{
		"name": name, "labels": object{installedLabel: "true", "pod-security.kubernetes.io/enforce": "restricted"},
	}}.String()
}

// reserveCPU makes one worker look busy, so that only the chart's topology spread constraints can
// make the scheduler use it. The returned function frees the CPU.
func (c *cluster) reserveCPU(t *testing.T) (release func()) {
	t.Helper()
	node := c.nodes(t, "!"+controlPlaneLabel)[0]
	share := resource.NewMilliQuantity(node.Status.Allocatable.Cpu().MilliValue()/3, resource.DecimalSI)
	pods := c.core.Pods(metav1.NamespaceDefault)
	pod, err := pods.Create(t.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{GenerateName: "busy-"},
		Spec: corev1.PodSpec{NodeName: node.Name, Containers: []corev1.Container{{
			Name: "busy", Image: "never-started", ImagePullPolicy: corev1.PullNever,
			Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceCPU: *share}},
		}}},
	}, metav1.CreateOptions{})
	must(t, err)
	return func() {
		must(t, pods.Delete(t.Context(), pod.Name, metav1.DeleteOptions{GracePeriodSeconds: new(int64)}))
	}
}

// One helm install gives a fleet that serves an Ingress through its Service.
func installation(s *scenario) (repair func()) {
	shop := s.newHTTPSSite(bystander, "shop")
	s.serve(shop)
	s.rollOut(shop)
	s.await("the Service responds", func(ctx context.Context) error { return s.client.post(ctx, s.client.throughService(), s.background, 0) })

	if *credentials != "" {
		s.checkPullNeedsSecret()
	}

	// The pods run although Pod Security is enforced.
	for _, namespace := range []string{systemNamespace, fleetNamespace} {
		unrestricted := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "root"}, Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "root", Image: "root"}}}}
		_, err := s.core.Pods(namespace).Create(s.t.Context(), unrestricted, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		if !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), "restricted") {
			s.t.Errorf("creating an unrestricted pod in %s: got error %v, want a Pod Security violation", namespace, err)
		}
	}

	// The pods must be spread over the nodes although the nodes have no zone labels.
	if *nodeScript != "" {
		for _, w := range workloads {
			if pods := s.awaitReplicas(w); pods[0].Spec.NodeName == pods[1].Spec.NodeName {
				s.t.Errorf("both pods of %s run on node %s", w.deployment, pods[0].Spec.NodeName)
			}
		}
	}

	// Under a kubelet, the agent and HAProxy have separate PID namespaces. Every metric must work
	// without access to HAProxy's processes.
	s.await("the agents can measure all their metrics", func(ctx context.Context) error {
		return s.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
			metrics := map[string]float64{}
			err := s.client.addAgentMetrics(ctx, metrics, proxy)
			for name, value := range metrics {
				if value < 0 {
					return fmt.Errorf("%s of %s is %v", name, proxy.Name, value)
				}
			}
			return err
		})
	})

	memory := regexp.MustCompile(`container_memory_working_set_bytes\{container="haproxy",.*namespace="` + fleetNamespace + `"`)
	s.await("the kubelets report the memory that the dashboard shows", func(ctx context.Context) error {
		return s.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
			metrics, err := s.core.RESTClient().Get().AbsPath("/api/v1/nodes", proxy.Spec.NodeName, "proxy/metrics/cadvisor").DoRaw(ctx)
			if err == nil && !memory.Match(metrics) {
				return fmt.Errorf("node %s has no series that matches %s", proxy.Spec.NodeName, memory)
			}
			return err
		})
	})
	return func() {}
}

// awaitReplicas waits until a workload has two pods, both Ready, apart from terminating ones.
func (s *scenario) awaitReplicas(w workload) (pods []corev1.Pod) {
	s.t.Helper()
	owncluster.Eventually(s.t, w.deployment+" has two Ready pods", setupLimit, func(ctx context.Context) error {
		all, err := owncluster.ListPods(ctx, s.core, w.namespace, w.selector)
		if err != nil {
			return err
		}
		pods = slices.DeleteFunc(all, func(pod corev1.Pod) bool { return pod.DeletionTimestamp != nil })
		return owncluster.CheckReady(pods, 2)
	})
	return pods
}

// An upgrade replaces every pod, although kubectl scale has taken over the number of replicas. The
// old proxies stop with the default delays. The new ones get shorter delays, which speeds up the
// scenarios that follow.
func helmUpgrade(s *scenario) (repair func()) {
	s.serve(s.newSite(bystander, "shop"))
	kubectl(s.t, "", "-n", fleetNamespace, "scale", "deployment", proxyDeployment, "--replicas", strconv.Itoa(proxyReplicas+1))
	s.awaitRolledOut(proxyDeployment)
	s.underSlowRequests("", func() {
		upgradeChart(s.t, "--set", shortStopDelays,
			"--set-string", "controller.podAnnotations.upgraded=true,apiserver.podAnnotations.upgraded=true")
	})
	s.awaitRolledOut(proxyDeployment, controllerDeployment)
	return s.restoreTemplate
}

func rollingRestart(s *scenario) (repair func()) {
	shop := s.newSite(bystander, "shop")
	s.serve(shop)
	s.underSlowRequests("", func() {
		kubectl(s.t, "", "-n", fleetNamespace, "rollout", "restart", "deployment/"+proxyDeployment, "deployment/"+controllerDeployment)
	})
	s.awaitRolledOut(proxyDeployment, controllerDeployment)
	return func() { s.rollOut(shop) }
}

// A rollout to images that do not exist gets stuck. The old pods keep serving and receiving changes,
// but they could not be replaced.
func wrongImageTag(s *scenario) (repair func()) {
	shop := s.newSite(bystander, "shop")
	s.serve(shop)
	undo := s.useMissingImages(proxyWorkload, controllerWorkload)
	s.rollOut(shop)
	s.serve(s.newSite(bystander, "new"))
	s.awaitVerdict(verdict{views.ConditionReady: "True", views.ConditionRecoverable: "False/PodsCannotStart"})
	undo()
	s.awaitRolledOut(proxyDeployment, controllerDeployment)
	return func() {}
}

// useMissingImages changes the tag of every image, and waits until a kubelet has failed to pull one
// for each workload. The returned function restores the images.
func (s *scenario) useMissingImages(broken ...workload) (undo func()) {
	s.t.Helper()
	var restore [][]string
	undo = func() {
		for ; len(restore) > 0; restore = restore[1:] {
			kubectl(s.t, "", restore[0]...)
		}
	}
	s.t.Cleanup(undo)
	for _, w := range broken {
		spec := s.awaitReplicas(w)[0].Spec
		right := []string{"-n", w.namespace, "set", "image", "deployment/" + w.deployment}
		wrong := slices.Clone(right)
		for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
			tagged, _, _ := strings.Cut(c.Image, "@")
			right = append(right, c.Name+"="+c.Image)
			wrong = append(wrong, c.Name+"="+tagged+"-typo")
		}
		restore = append(restore, right)
		kubectl(s.t, "", wrong...)
	}
	for _, w := range broken {
		s.await("an image of "+w.deployment+" cannot be pulled", func(ctx context.Context) error {
			pods, err := s.pods(ctx, w.selector)
			if err != nil {
				return err
			}
			for _, pod := range pods {
				for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
					if c.State.Waiting != nil && strings.Contains(c.State.Waiting.Reason, "ImagePull") {
						return nil
					}
				}
			}
			return errors.New("no pod reports it")
		})
	}
	return undo
}
