//go:build integration

package outages

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	coordinationv1client "k8s.io/client-go/kubernetes/typed/coordination/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	hapticclient "github.com/holdfast-project/holdfast/generated/clientset/versioned/typed/haptic/v1alpha1"
	retainedclient "github.com/holdfast-project/holdfast/generated/clientset/versioned/typed/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	fleetNamespace = "edge"
	templateName   = "edge"
	leaderLease    = templateName + "-leader"
	// The namespaces of testdata/fixtures.yaml. Faulty objects belong to the tenant.
	suiteNamespace = "outages"
	bystander      = "outages-bystander"
	tenant         = "outages-tenant"

	controllerSelector = "app.kubernetes.io/name=holdfast-controller"
	recoverySelector   = "app.kubernetes.io/name=holdfast-recovery"
	proxySelector      = "app.kubernetes.io/name=holdfast-proxy"

	// The shipped Deployments and their numbers of pods.
	controllerDeployment = "holdfast-controller"
	recoveryDeployment   = "holdfast-recovery"
	proxyDeployment      = "proxy"
	controllerReplicas   = 2
	proxyReplicas        = 2

	controllerMetricsPort = "8081"
	agentMetricsPort      = "9445"

	// setupLimit is the timeout for steps that can include an image pull.
	setupLimit = 3 * time.Minute
)

var (
	ingresses      = schema.GroupVersionResource{Group: "networking.k8s.io", Version: "v1", Resource: "ingresses"}
	endpointSlices = schema.GroupVersionResource{Group: "discovery.k8s.io", Version: "v1", Resource: "endpointslices"}
	deployments    = schema.GroupVersionResource{Group: "apps", Version: "v1", Resource: "deployments"}
	services       = corev1.SchemeGroupVersion.WithResource("services")
	secrets        = corev1.SchemeGroupVersion.WithResource("secrets")
	configMaps     = corev1.SchemeGroupVersion.WithResource("configmaps")
)

// cluster has the clients for the cluster under test.
type cluster struct {
	core      corev1client.CoreV1Interface
	dynamic   dynamic.Interface
	templates hapticclient.HAProxyTemplateConfigInterface
	leases    coordinationv1client.LeasesGetter
	// views has only the viewer role.
	views retainedclient.RetainedV1alpha1Interface
	// lostNode names the node that is switched off, if any.
	lostNode atomic.Pointer[string]
}

// connect returns clients for the context that -context names. Without that flag, KUBECONFIG names
// the development cluster that TestMain started.
func connect(t *testing.T) *cluster {
	t.Helper()
	config, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(
		clientcmd.NewDefaultClientConfigLoadingRules(), &clientcmd.ConfigOverrides{CurrentContext: *kubeContext}).ClientConfig()
	must(t, err)
	config.QPS = -1
	config.Timeout = 30 * time.Second
	viewer := rest.CopyConfig(config)
	viewer.Impersonate = rest.ImpersonationConfig{UserName: "outages-viewer"}
	return &cluster{
		core:      corev1client.NewForConfigOrDie(config),
		dynamic:   dynamic.NewForConfigOrDie(config),
		templates: versioned.NewForConfigOrDie(config).HapticV1alpha1().HAProxyTemplateConfigs(fleetNamespace),
		leases:    coordinationv1client.NewForConfigOrDie(config),
		views:     retainedclient.NewForConfigOrDie(viewer),
	}
}

var must = owncluster.Must

func kubectlCommand(ctx context.Context, args ...string) *exec.Cmd {
	if *kubeContext != "" {
		return exec.CommandContext(ctx, "kubectl", append([]string{"--context", *kubeContext}, args...)...)
	}
	return owncluster.Command(ctx, "kubectl", args...)
}

// kubectl runs kubectl and returns its output. It also works in cleanup functions.
func kubectl(t *testing.T, stdin string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), setupLimit)
	defer cancel()
	cmd := kubectlCommand(ctx, args...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := owncluster.Output(cmd)
	must(t, err)
	return out
}

// shippedManifests returns the manifests that install Holdfast in the development cluster.
func shippedManifests(t *testing.T) string {
	t.Helper()
	return kubectl(t, "", "kustomize", "testdata/install")
}

// logCluster prints the state of all pods and the recent warnings.
func logCluster(t *testing.T) {
	t.Helper()
	for _, args := range [][]string{{"pods", "-o", "wide"}, {"events", "--field-selector=type=Warning", "--sort-by=.lastTimestamp"}} {
		out, _ := kubectlCommand(context.Background(), append([]string{"get", "-A"}, args...)...).CombinedOutput()
		t.Logf("kubectl get %s:\n%s", args[0], out)
	}
}

func applyManifests(t *testing.T, manifests string) {
	t.Helper()
	kubectl(t, manifests, "apply", "--server-side", "--force-conflicts", "-f", "-")
}

// apply creates or updates the object in a YAML manifest.
func (c *cluster) apply(ctx context.Context, resource schema.GroupVersionResource, manifest string) error {
	var o unstructured.Unstructured
	if err := yaml.Unmarshal([]byte(manifest), &o); err != nil {
		return err
	}
	_, err := c.dynamic.Resource(resource).Namespace(o.GetNamespace()).Apply(ctx, o.GetName(), &o, metav1.ApplyOptions{FieldManager: "outages", Force: true})
	return err
}

// setTemplate replaces the template's spec.
func (c *cluster) setTemplate(ctx context.Context, spec *v1alpha1.HAProxyTemplateConfigSpec) error {
	// The update is retried because it can conflict with the controller's status updates.
	return owncluster.Poll(ctx, "updating the template", *waitLimit, func(ctx context.Context) error {
		template, err := c.templates.Get(ctx, templateName, metav1.GetOptions{})
		if err != nil {
			return err
		}
		template.Spec = *spec
		_, err = c.templates.Update(ctx, template, metav1.UpdateOptions{})
		return err
	})
}

func (c *cluster) pods(ctx context.Context, selector string) ([]corev1.Pod, error) {
	return owncluster.ListPods(ctx, c.core, fleetNamespace, selector)
}

// readyPods returns the pods that a Service would send traffic to, except those on a lost node.
func (c *cluster) readyPods(ctx context.Context, selector string) ([]corev1.Pod, error) {
	pods, err := owncluster.ListReadyPods(ctx, c.core, fleetNamespace, selector)
	lost := c.lostNode.Load()
	return slices.DeleteFunc(pods, func(pod corev1.Pod) bool { return lost != nil && pod.Spec.NodeName == *lost }), err
}

// controllerMetrics returns the value of each metric, summed over its labels and all controllers.
func (c *cluster) controllerMetrics(ctx context.Context) (map[string]float64, error) {
	pods, err := c.readyPods(ctx, controllerSelector)
	if err != nil {
		return nil, err
	}
	sums := map[string]float64{}
	for i := range pods {
		if err := c.addMetrics(ctx, sums, &pods[i], controllerMetricsPort); err != nil {
			return nil, err
		}
	}
	return sums, nil
}

// addMetrics adds the value of each metric of a pod, summed over its labels, to sums.
func (c *cluster) addMetrics(ctx context.Context, sums map[string]float64, pod *corev1.Pod, port string) error {
	text, err := c.core.Pods(fleetNamespace).ProxyGet("http", pod.Name, port, "/metrics", nil).DoRaw(ctx)
	if err != nil {
		return fmt.Errorf("reading the metrics of %s: %w", pod.Name, err)
	}
	return owncluster.AddMetrics(sums, string(text))
}

// addAgentMetrics is like addMetrics. It connects as a client, because the NetworkPolicy does not admit kube-apiserver.
func (c *client) addAgentMetrics(ctx context.Context, sums map[string]float64, proxy *corev1.Pod) error {
	port, _ := strconv.Atoi(agentMetricsPort) // a constant
	response, err := owncluster.Get(ctx, c.throughPod(proxy, port).RoundTrip, "http://agent/metrics", "")
	if err != nil {
		return err
	}
	return owncluster.AddMetrics(sums, response.Body)
}

func (c *cluster) scale(ctx context.Context, deployment string, replicas int) error {
	patch := object{"spec": object{"replicas": replicas}}.String()
	_, err := c.dynamic.Resource(deployments).Namespace(fleetNamespace).Patch(ctx, deployment, types.MergePatchType, []byte(patch), metav1.PatchOptions{})
	return err
}

// checkRolledOut returns an error unless all pods of a Deployment are up to date and Ready.
func (c *cluster) checkRolledOut(ctx context.Context, name string) error {
	d, err := c.dynamic.Resource(deployments).Namespace(fleetNamespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	number := func(fields ...string) int64 {
		n, _, _ := unstructured.NestedInt64(d.Object, fields...)
		return n
	}
	if number("status", "observedGeneration") != d.GetGeneration() {
		return fmt.Errorf("the status of Deployment %s is out of date", name)
	}
	for _, field := range []string{"replicas", "updatedReplicas", "readyReplicas"} {
		if got, want := number("status", field), number("spec", "replicas"); got != want {
			return fmt.Errorf("%s of Deployment %s is %d, want %d", field, name, got, want)
		}
	}
	return nil
}
