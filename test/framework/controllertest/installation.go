package controllertest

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
	"github.com/holdfast-project/holdfast/pkg/controller"
	"github.com/holdfast-project/holdfast/pkg/controller/health"
	"github.com/holdfast-project/holdfast/pkg/controller/leader"
	"github.com/holdfast-project/holdfast/pkg/controller/replica"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

const (
	Namespace    = "edge"
	TemplateName = "web"
	// Throttle is the publish interval. It is long, so that tests can observe a pending receipt.
	Throttle = time.Minute
)

var RetainedName = checkpoint.RetainedStateLeaseName(TemplateName)

// Installation runs complete controllers against a strict API server and fake agents, in virtual
// time.
type Installation struct {
	T       testing.TB
	Server  *fakeapi.Server
	Core    kubernetes.Interface
	Haptic  versioned.Interface
	Fleet   *proxyPods
	Checker replica.Checker
	// Objects replaces the API server for watched resources, if it is set.
	Objects *watchedObjects
	// Documents responds to the requests for httpResources.
	Documents http.RoundTripper
	// Library, if set, replaces the built-in template of the controllers that start.
	Library *leader.Library
	// EditOpenAPI, if set, modifies the OpenAPI document of the CRDs.
	EditOpenAPI func(document map[string]any)
	// Pruned, if set, names a field that the HAProxyCfg CRD prunes.
	Pruned *atomic.Pointer[string]
	// StatusPatches, if set, receives the patches of a statusRecorder.
	StatusPatches *sync.Map
	// SizeLimit, if set, lowers the size limit of a checkpoint.
	SizeLimit int
	// LargeFleet is the flag --large-fleet of the controllers that start.
	LargeFleet bool
	// RealPacing stores checkpoints as soon as in production, instead of after the publish interval.
	RealPacing bool
	pods       int
	ended      []func()
}

// Install runs a test under synctest and then stops all controllers.
func Install(t *testing.T, test func(t *testing.T, in *Installation)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		in := &Installation{T: t, Server: fakeapi.New(fakeapi.Options{}), Fleet: newProxyPods(), Checker: AcceptingChecker{}}
		in.Core = kubernetes.NewForConfigOrDie(in.Server.Config(fakeapi.Admin))
		in.Haptic = versioned.NewForConfigOrDie(in.Server.Config(fakeapi.Admin))
		defer func() {
			for _, stop := range in.ended {
				stop()
			}
		}()
		test(t, in)
	})
}

// Process is a running controller.
type Process struct {
	Name     string
	Health   *health.Health
	Metrics  *status.Metrics
	Registry *prometheus.Registry
	Stop     func()
	Done     chan struct{}
	Err      error
}

// AcceptingChecker accepts every output.
type AcceptingChecker struct{}

func (AcceptingChecker) Check(context.Context, *checkpoint.Output, check.Priority) (check.Validation, error) {
	return check.Validation{Outcome: check.Valid, Version: "3.0"}, nil
}

// Start runs a controller until it is stopped.
func (in *Installation) Start(name string, edits ...func(*controller.Options)) *Process {
	in.T.Helper()
	options := controller.Options{Namespace: Namespace, Template: TemplateName, Identity: name, AgentPort: 9444, LargeFleet: in.LargeFleet}
	for _, edit := range edits {
		edit(&options)
	}

	parts := controller.Parts{Config: in.config(name), Agents: in.Fleet, Checker: in.Checker, Documents: in.Documents, Library: in.Library, SizeLimit: in.SizeLimit}
	if !in.RealPacing {
		parts.MinCheckpointInterval = Throttle
	}
	if in.Objects != nil {
		parts.Dynamic = in.Objects.Client
		parts.Discovery = objectDiscovery{discovery.ToDiscoveryInterfaceWithContext(discovery.NewDiscoveryClientForConfigOrDie(parts.Config)), in.Objects}
	}
	registry := prometheus.NewRegistry()
	c, err := controller.Assemble(options, parts, registry)
	in.Must(err)

	ctx, cancel := context.WithCancel(klog.NewContext(context.Background(), Logger(name)))
	p := &Process{Name: name, Health: c.Health(), Metrics: c.Metrics(), Registry: registry, Stop: cancel, Done: make(chan struct{})}
	go func() {
		defer close(p.Done)
		p.Err = c.Work(ctx)
	}()
	in.ended = append(in.ended, p.End)
	return p
}

// Logger returns the logger of a process. It prints nothing unless HOLDFAST_TEST_LOG is set.
func Logger(name string) klog.Logger {
	if os.Getenv("HOLDFAST_TEST_LOG") == "" {
		return klog.Logger{}
	}
	return funcr.New(func(_, args string) { fmt.Println(time.Now().Format("15:04:05.000"), name, args) }, funcr.Options{Verbosity: 2})
}

// End stops the controller gracefully and waits for it to exit.
func (p *Process) End() {
	p.Stop()
	<-p.Done
}

// Version returns a template whose output depends on n.
func Version(n int) v1alpha1.HAProxyTemplateConfigSpec {
	template := func(format string, args ...any) v1alpha1.Template {
		return v1alpha1.Template{Template: fmt.Sprintf(format, args...)}
	}
	var spec v1alpha1.HAProxyTemplateConfigSpec
	spec.PodSelector.MatchLabels = map[string]string{"app": "proxy"}
	spec.HAProxyConfig = template("global\n  default-path config\n# version %d\n", n)
	spec.Maps = map[string]v1alpha1.Template{"hosts.map": template("host v%d\n", n), "other.map": template("same x\n")}
	spec.Files = map[string]v1alpha1.Template{"503.http": template("HTTP/1.0 503 v%d\n", n), "same.http": template("HTTP/1.0 200\n")}
	spec.SSLCertificates = map[string]v1alpha1.Template{"site.pem": template("certificate\n")}
	spec.Dataplane.ConfigPublishInterval = &metav1.Duration{Duration: Throttle}
	return spec
}

// Broken returns a template that blocks rendering, because it fails and forbids a fallback.
func Broken() v1alpha1.HAProxyTemplateConfigSpec {
	spec := Version(0)
	spec.Recovery.Strict = true
	spec.HAProxyConfig.Template = `{{ fail "broken" }}`
	return spec
}

// Set creates or updates the template.
func (in *Installation) Set(spec v1alpha1.HAProxyTemplateConfigSpec) {
	in.T.Helper()
	client := in.Haptic.HapticV1alpha1().HAProxyTemplateConfigs(Namespace)
	in.Must(retry.RetryOnConflict(retry.DefaultRetry, func() error {
		stored, err := client.Get(in.T.Context(), TemplateName, metav1.GetOptions{})
		if err != nil {
			stored = &v1alpha1.HAProxyTemplateConfig{ObjectMeta: metav1.ObjectMeta{Name: TemplateName, Namespace: Namespace}, Spec: spec}
			_, err = client.Create(in.T.Context(), stored, metav1.CreateOptions{})
			return err
		}
		stored.Spec = spec
		_, err = client.Update(in.T.Context(), stored, metav1.UpdateOptions{})
		return err
	}))
}

// FailRequests answers the matching requests with err. It replaces the API server's other hooks.
func (in *Installation) FailRequests(err error, matches func(fakeapi.Call) bool) {
	in.Server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
		if matches(c) {
			return err
		}
		return nil
	}})
}

// AddPod adds a proxy pod that runs the bootstrap configuration.
func (in *Installation) AddPod() *ProxyPod {
	in.T.Helper()
	return in.AddPodWithImage("haproxy")
}

func (in *Installation) AddPodWithImage(image string) *ProxyPod {
	in.T.Helper()
	in.pods++
	name := fmt.Sprintf("p%d", in.pods)
	ip := fmt.Sprintf("10.244.0.%d", in.pods)
	pod, err := in.Core.CoreV1().Pods(Namespace).Create(in.T.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: name, Namespace: Namespace, Labels: map[string]string{"app": "proxy"}},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "haproxy", Image: image}}},
	}, metav1.CreateOptions{})
	in.Must(err)
	p := newProxyPod(name, string(pod.UID))
	in.Fleet.Mu.Lock()
	in.Fleet.All[ip+":9444"] = p
	in.Fleet.Mu.Unlock()
	pod.Status = corev1.PodStatus{Phase: corev1.PodRunning, PodIP: ip, Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}}
	_, err = in.Core.CoreV1().Pods(Namespace).UpdateStatus(in.T.Context(), pod, metav1.UpdateOptions{})
	in.Must(err)
	return p
}

func (in *Installation) Lease(name string) *coordinationv1.Lease {
	in.T.Helper()
	lease, err := in.Core.CoordinationV1().Leases(Namespace).Get(in.T.Context(), name, metav1.GetOptions{})
	in.Must(err)
	return lease
}

// Intent returns the intent in the retained-state Lease.
func (in *Installation) Intent() fencing.Intent {
	in.T.Helper()
	stored := convert.RetainedLease(in.Lease(RetainedName)).Intent
	in.Must(stored.Err)
	return stored.Value
}

// Newest verifies all committed checkpoints and returns the pointer to the newest.
func (in *Installation) Newest() checkpoint.Pointer {
	in.T.Helper()
	outputs := map[string]*v1alpha1.HAProxyCfg{}
	for _, tree := range in.Server.Objects("haproxycfgs") {
		cfg := Decode[v1alpha1.HAProxyCfg](in.T, tree)
		outputs[cfg.Name] = cfg
	}
	ordinary := outputs[checkpoint.OrdinaryName(TemplateName)]
	if ordinary == nil {
		return checkpoint.Pointer{}
	}
	pointers, _ := convert.PointersAndPods(ordinary)
	name, uid := convert.TemplateOf(ordinary)
	for _, pointer := range pointers {
		cfg := outputs[pointer.Name]
		if cfg == nil {
			in.T.Errorf("pointer %s references a missing checkpoint", pointer.Name)
			continue
		}
		template := checkpoint.TemplateRef{Namespace: Namespace, Name: name, UID: uid}
		verdict, _ := checkpoint.Bundle{Template: template, Checkpoint: convert.Checkpoint(cfg), Children: in.children(), Pointer: &pointer}.Verify()
		if verdict.State != checkpoint.Verified || !verdict.Acknowledged {
			in.T.Errorf("pointer %s: %s %s %s", pointer.Name, verdict.State, verdict.Reason, verdict.Message)
		}
		in.withoutEvidence(cfg, &pointer)
		verdict, _ = checkpoint.Bundle{Template: template, Checkpoint: convert.Checkpoint(cfg), Children: in.children(), Pointer: &pointer}.Verify()
		if verdict.State != checkpoint.Verified || verdict.SetIDForm != checkpoint.SixLists {
			in.T.Errorf("HAPTIC would refuse pointer %s: %s %s %s", pointer.Name, verdict.State, verdict.Reason, verdict.Message)
		}
	}
	if len(pointers) == 0 {
		return checkpoint.Pointer{}
	}
	return pointers[0]
}

// withoutEvidence converts a checkpoint to HAPTIC's format, which lacks that field.
func (in *Installation) withoutEvidence(cfg *v1alpha1.HAProxyCfg, pointer *checkpoint.Pointer) {
	in.T.Helper()
	outer, err := checkpoint.DecodeContent(cfg.Spec.RetainedPlan, true, nil)
	in.Must(err)
	layer, _, found := strings.Cut(string(outer), `,"evidence":`)
	if !found {
		in.T.Error("a checkpoint has no evidence")
	}
	cfg.Spec.RetainedPlan, _ = checkpoint.EncodeContent([]byte(layer+"}"), 1)
	cfg.Name = checkpoint.CheckpointName(TemplateName, cfg.Spec.Checksum, cfg.Spec.RetainedPlan)
	pointer.Name = cfg.Name
}

func (in *Installation) children() (all []*checkpoint.StoredChild) {
	for _, tree := range in.Server.Objects("haproxymapfiles") {
		all = append(all, convert.MapFile(Decode[v1alpha1.HAProxyMapFile](in.T, tree)))
	}
	for _, tree := range in.Server.Objects("haproxygeneralfiles") {
		all = append(all, convert.GeneralFile(Decode[v1alpha1.HAProxyGeneralFile](in.T, tree)))
	}
	for _, tree := range in.Server.Objects("haproxycrtlistfiles") {
		all = append(all, convert.CRTListFile(Decode[v1alpha1.HAProxyCRTListFile](in.T, tree)))
	}
	for _, tree := range in.Server.Objects("secrets") {
		all = append(all, convert.Secret(Decode[corev1.Secret](in.T, tree)))
	}
	return all
}

func (in *Installation) Update(lease *coordinationv1.Lease) {
	in.T.Helper()
	_, err := in.Core.CoordinationV1().Leases(Namespace).Update(in.T.Context(), lease, metav1.UpdateOptions{})
	in.Must(err)
}

// Pass advances virtual time and waits until all goroutines are idle.
func Pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func Decode[T any](t testing.TB, tree map[string]any) *T {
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

func (in *Installation) Must(err error) {
	in.T.Helper()
	if err != nil {
		in.T.Fatal(err)
	}
}
