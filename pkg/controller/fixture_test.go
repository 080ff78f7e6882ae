package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr/funcr"
	"github.com/prometheus/client_golang/prometheus"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/retry"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/health"
	"github.com/holdfast-project/holdfast/pkg/controller/leader"
	"github.com/holdfast-project/holdfast/pkg/controller/replica"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const (
	namespace = "edge"
	tplName   = "web"
	// throttle is the publish interval. It is long, so that tests can observe a pending receipt.
	throttle = time.Minute
)

var retainedName = checkpoint.RetainedStateLeaseName(tplName)

// installation runs complete controllers against a strict API server and fake agents, in virtual
// time.
type installation struct {
	t       testing.TB
	server  *fakeapi.Server
	core    kubernetes.Interface
	haptic  versioned.Interface
	fleet   *proxyPods
	checker replica.Checker
	// objects replaces the API server for watched resources, if it is set.
	objects *watchedObjects
	// documents responds to the requests for httpResources.
	documents http.RoundTripper
	// library, if set, replaces the built-in library of the controllers that start.
	library *leader.Library
	// editOpenAPI, if set, modifies the OpenAPI document of the CRDs.
	editOpenAPI func(document map[string]any)
	// pruned, if set, names a field that the HAProxyCfg CRD prunes.
	pruned *atomic.Pointer[string]
	// statusPatches, if set, receives the patches of a statusRecorder.
	statusPatches *sync.Map
	// sizeLimit, if set, lowers the size limit of a checkpoint.
	sizeLimit int
	// realPacing stores checkpoints as soon as in production, instead of after the publish interval.
	realPacing bool
	pods       int
	ended      []func()
}

// install runs a test under synctest and then stops all controllers.
func install(t *testing.T, test func(t *testing.T, in *installation)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		in := &installation{t: t, server: fakeapi.New(fakeapi.Options{}), fleet: newProxyPods(), checker: acceptingChecker{}}
		in.core = kubernetes.NewForConfigOrDie(in.server.Config(fakeapi.Admin))
		in.haptic = versioned.NewForConfigOrDie(in.server.Config(fakeapi.Admin))
		defer func() {
			for _, stop := range in.ended {
				stop()
			}
		}()
		test(t, in)
	})
}

// process is a running controller.
type process struct {
	name     string
	health   *health.Health
	metrics  *status.Metrics
	registry *prometheus.Registry
	stop     func()
	done     chan struct{}
	err      error
}

// acceptingChecker accepts every output.
type acceptingChecker struct{}

func (acceptingChecker) Check(context.Context, *checkpoint.Output, check.Priority) (check.Validation, error) {
	return check.Validation{Outcome: check.Valid, Version: "3.0"}, nil
}

// start runs a controller until it is stopped.
func (in *installation) start(name string, edits ...func(*Options)) *process {
	in.t.Helper()
	options := Options{Namespace: namespace, Template: tplName, Identity: name, AgentPort: 9444}
	for _, edit := range edits {
		edit(&options)
	}

	parts := Parts{Config: in.config(name), Agents: in.fleet, Checker: in.checker, Documents: in.documents, Library: in.library, SizeLimit: in.sizeLimit}
	if !in.realPacing {
		parts.MinCheckpointInterval = throttle
	}
	if in.objects != nil {
		parts.Dynamic = in.objects.client
		parts.Discovery = objectDiscovery{discovery.ToDiscoveryInterfaceWithContext(discovery.NewDiscoveryClientForConfigOrDie(parts.Config)), in.objects}
	}
	registry := prometheus.NewRegistry()
	c, err := Assemble(options, parts, registry)
	in.must(err)

	logger := klog.Logger{}
	if os.Getenv("HOLDFAST_TEST_LOG") != "" {
		logger = funcr.New(func(_, args string) { fmt.Println(time.Now().Format("15:04:05.000"), name, args) }, funcr.Options{Verbosity: 2})
	}
	ctx, cancel := context.WithCancel(klog.NewContext(context.Background(), logger))
	p := &process{name: name, health: c.Health(), metrics: c.Metrics(), registry: registry, stop: cancel, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		p.err = c.Work(ctx)
	}()
	in.ended = append(in.ended, p.end)
	return p
}

// end stops the controller gracefully and waits for it to exit.
func (p *process) end() {
	p.stop()
	<-p.done
}

// version returns a template whose output depends on n.
func version(n int) v1alpha1.HAProxyTemplateConfigSpec {
	template := func(format string, args ...any) v1alpha1.Template {
		return v1alpha1.Template{Template: fmt.Sprintf(format, args...)}
	}
	var spec v1alpha1.HAProxyTemplateConfigSpec
	spec.PodSelector.MatchLabels = map[string]string{"app": "proxy"}
	spec.HAProxyConfig = template("global\n  default-path config\n# version %d\n", n)
	spec.Maps = map[string]v1alpha1.Template{"hosts.map": template("host v%d\n", n), "other.map": template("same x\n")}
	spec.Files = map[string]v1alpha1.Template{"503.http": template("HTTP/1.0 503 v%d\n", n), "same.http": template("HTTP/1.0 200\n")}
	spec.SSLCertificates = map[string]v1alpha1.Template{"site.pem": template("certificate\n")}
	spec.Dataplane.ConfigPublishInterval = &metav1.Duration{Duration: throttle}
	return spec
}

// broken returns a template that blocks rendering, because it fails and forbids a fallback.
func broken() v1alpha1.HAProxyTemplateConfigSpec {
	spec := version(0)
	spec.Recovery.Strict = true
	spec.HAProxyConfig.Template = `{{ fail "broken" }}`
	return spec
}

// set creates or updates the template.
func (in *installation) set(spec v1alpha1.HAProxyTemplateConfigSpec) {
	in.t.Helper()
	client := in.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace)
	in.must(retry.RetryOnConflict(retry.DefaultRetry, func() error {
		stored, err := client.Get(in.t.Context(), tplName, metav1.GetOptions{})
		if err != nil {
			stored = &v1alpha1.HAProxyTemplateConfig{ObjectMeta: metav1.ObjectMeta{Name: tplName, Namespace: namespace}, Spec: spec}
			_, err = client.Create(in.t.Context(), stored, metav1.CreateOptions{})
			return err
		}
		stored.Spec = spec
		_, err = client.Update(in.t.Context(), stored, metav1.UpdateOptions{})
		return err
	}))
}

// failRequests answers the matching requests with err. It replaces the API server's other hooks.
func (in *installation) failRequests(err error, matches func(fakeapi.Call) bool) {
	in.server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
		if matches(c) {
			return err
		}
		return nil
	}})
}

// addPod adds a proxy pod that runs the bootstrap configuration.
func (in *installation) addPod() *proxyPod {
	in.t.Helper()
	return in.addPodWithImage("haproxy")
}

func (in *installation) addPodWithImage(image string) *proxyPod {
	in.t.Helper()
	in.pods++
	name := fmt.Sprintf("p%d", in.pods)
	ip := fmt.Sprintf("10.244.0.%d", in.pods)
	pod, err := in.core.CoreV1().Pods(namespace).Create(in.t.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: namespace, Labels: map[string]string{"app": "proxy"}},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "haproxy", Image: image}}},
	}, metav1.CreateOptions{})
	in.must(err)
	p := newProxyPod(name, string(pod.UID))
	in.fleet.mu.Lock()
	in.fleet.all[ip+":9444"] = p
	in.fleet.mu.Unlock()
	pod.Status = corev1.PodStatus{Phase: corev1.PodRunning, PodIP: ip, Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}}
	_, err = in.core.CoreV1().Pods(namespace).UpdateStatus(in.t.Context(), pod, metav1.UpdateOptions{})
	in.must(err)
	return p
}

func (in *installation) lease(name string) *coordinationv1.Lease {
	in.t.Helper()
	lease, err := in.core.CoordinationV1().Leases(namespace).Get(in.t.Context(), name, metav1.GetOptions{})
	in.must(err)
	return lease
}

// intent returns the intent in the retained-state Lease.
func (in *installation) intent() fencing.Intent {
	in.t.Helper()
	stored := convert.RetainedLease(in.lease(retainedName)).Intent
	in.must(stored.Err)
	return stored.Value
}

// newest verifies all committed checkpoints and returns the pointer to the newest.
func (in *installation) newest() checkpoint.Pointer {
	in.t.Helper()
	outputs := map[string]*v1alpha1.HAProxyCfg{}
	for _, tree := range in.server.Objects("haproxycfgs") {
		cfg := decode[v1alpha1.HAProxyCfg](in.t, tree)
		outputs[cfg.Name] = cfg
	}
	ordinary := outputs[checkpoint.OrdinaryName(tplName)]
	if ordinary == nil {
		return checkpoint.Pointer{}
	}
	pointers, _ := convert.PointersAndPods(ordinary)
	name, uid := convert.TemplateOf(ordinary)
	for _, pointer := range pointers {
		cfg := outputs[pointer.Name]
		if cfg == nil {
			in.t.Errorf("pointer %s references a missing checkpoint", pointer.Name)
			continue
		}
		template := checkpoint.TemplateRef{Namespace: namespace, Name: name, UID: uid}
		verdict, _ := checkpoint.Bundle{Template: template, Checkpoint: convert.Checkpoint(cfg), Children: in.children(), Pointer: &pointer}.Verify()
		if verdict.State != checkpoint.Verified || !verdict.Acknowledged {
			in.t.Errorf("pointer %s: %s %s %s", pointer.Name, verdict.State, verdict.Reason, verdict.Message)
		}
		in.withoutEvidence(cfg, &pointer)
		verdict, _ = checkpoint.Bundle{Template: template, Checkpoint: convert.Checkpoint(cfg), Children: in.children(), Pointer: &pointer}.Verify()
		if verdict.State != checkpoint.Verified || verdict.SetIDForm != checkpoint.SixLists {
			in.t.Errorf("HAPTIC would refuse pointer %s: %s %s %s", pointer.Name, verdict.State, verdict.Reason, verdict.Message)
		}
	}
	if len(pointers) == 0 {
		return checkpoint.Pointer{}
	}
	return pointers[0]
}

// withoutEvidence converts a checkpoint to HAPTIC's format, which lacks that field.
func (in *installation) withoutEvidence(cfg *v1alpha1.HAProxyCfg, pointer *checkpoint.Pointer) {
	in.t.Helper()
	outer, err := checkpoint.DecodeContent(cfg.Spec.RetainedPlan, true, nil)
	in.must(err)
	layer, _, found := strings.Cut(string(outer), `,"evidence":`)
	if !found {
		in.t.Error("a checkpoint has no evidence")
	}
	cfg.Spec.RetainedPlan, _ = checkpoint.EncodeContent([]byte(layer+"}"), 1)
	cfg.Name = checkpoint.CheckpointName(tplName, cfg.Spec.Checksum, cfg.Spec.RetainedPlan)
	pointer.Name = cfg.Name
}

func (in *installation) children() (all []*checkpoint.StoredChild) {
	for _, tree := range in.server.Objects("haproxymapfiles") {
		all = append(all, convert.MapFile(decode[v1alpha1.HAProxyMapFile](in.t, tree)))
	}
	for _, tree := range in.server.Objects("haproxygeneralfiles") {
		all = append(all, convert.GeneralFile(decode[v1alpha1.HAProxyGeneralFile](in.t, tree)))
	}
	for _, tree := range in.server.Objects("haproxycrtlistfiles") {
		all = append(all, convert.CRTListFile(decode[v1alpha1.HAProxyCRTListFile](in.t, tree)))
	}
	for _, tree := range in.server.Objects("secrets") {
		all = append(all, convert.Secret(decode[corev1.Secret](in.t, tree)))
	}
	return all
}

func (in *installation) update(lease *coordinationv1.Lease) {
	in.t.Helper()
	_, err := in.core.CoordinationV1().Leases(namespace).Update(in.t.Context(), lease, metav1.UpdateOptions{})
	in.must(err)
}

// pass advances virtual time and waits until all goroutines are idle.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func decode[T any](t testing.TB, tree map[string]any) *T {
	t.Helper()
	out := new(T)
	raw, err := json.Marshal(tree)
	if err == nil {
		err = json.Unmarshal(raw, out)
	}
	if err != nil {
		t.Fatalf("a stored object does not decode: %v", err)
	}
	return out
}

func (in *installation) must(err error) {
	in.t.Helper()
	if err != nil {
		in.t.Fatal(err)
	}
}
