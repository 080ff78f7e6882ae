package compatibility

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"
	"k8s.io/klog/v2/ktesting"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/controller"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
	"github.com/holdfast-project/holdfast/test/framework/frozen"
)

// fleetName is the namespace and the name of the frozen template.
const fleetName = "edge"

func TestMain(m *testing.M) {
	// The channels of the compressor must not be created in a synctest bubble.
	text, compressed := checkpoint.EncodeContent([]byte(strings.Repeat("a", 1<<10)), 1)
	if _, err := checkpoint.DecodeContent(text, compressed, nil); err != nil {
		panic(err)
	}

	// One of these handlers sleeps until a time that it has seen in another bubble.
	utilruntime.ErrorHandlers = nil
	os.Exit(m.Run())
}

// forEachRelease runs a subtest with the directory of each release.
func forEachRelease(t *testing.T, test func(t *testing.T, release string)) {
	for _, release := range frozen.Releases(t) {
		t.Run(filepath.Base(release), func(t *testing.T) { test(t, release) })
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// readFile returns the content of a frozen file, after decompressing it if its name ends in .gz.
func readFile(t *testing.T, release, name string) []byte {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(release, name))
	must(t, err)
	if filepath.Ext(name) != ".gz" {
		return content
	}

	reader, err := gzip.NewReader(bytes.NewReader(content))
	must(t, err)
	content, err = io.ReadAll(reader)
	must(t, err)
	return content
}

func readFleet(t *testing.T, release, fleet string) []byte {
	t.Helper()
	return readFile(t, release, "fleets/"+fleet+".yaml.gz")
}

// decodeLists returns the items of the lists that kubectl has printed.
func decodeLists(t *testing.T, text []byte) (items []unstructured.Unstructured) {
	t.Helper()
	decoder := yaml.NewYAMLToJSONDecoder(bytes.NewReader(text))
	for {
		var list unstructured.UnstructuredList
		err := decoder.Decode(&list)
		if errors.Is(err, io.EOF) {
			return items
		}
		must(t, err)
		items = append(items, list.Items...)
	}
}

// cluster has a frozen fleet, a controller of the current code, and one new proxy pod.
type cluster struct {
	t      *testing.T
	server *fakeapi.Server
	core   kubernetes.Interface
	agent  *fakeagent.Agent

	// firstApply is the request that started the pod. The agent's lock guards it.
	firstApply *client.ApplyRequest
}

// upgrade runs test a virtual minute after the controller has started, which is one year after the objects were frozen.
// The template's HTTP resource is unavailable, so only the stored inputs let the controller render.
func upgrade(t *testing.T, objects []byte, options controller.Options, test func(c *cluster)) {
	t.Helper()
	items := decodeLists(t, objects)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(items[0].GetCreationTimestamp().AddDate(1, 0, 0)))
		c := &cluster{t: t, server: fakeapi.New(fakeapi.Options{TrackFromApply: true})}
		c.core = kubernetes.NewForConfigOrDie(c.server.Config(fakeapi.Admin))
		must(t, c.server.InstallGatewayAPI())
		for i := range items {
			must(t, c.server.Import(&items[i]))
		}
		c.addProxy()

		options.Namespace = fleetName
		options.Template = fleetName
		options.Identity = "upgraded"
		process, err := controller.Assemble(options, controller.Parts{
			Config:    c.server.Config(options.Identity),
			Agents:    recordingAgents{Client: func(string) *fakeagent.Agent { return c.agent }, cluster: c},
			Checker:   acceptingChecker{},
			Documents: unavailable{},
		}, prometheus.NewRegistry())
		must(t, err)

		ctx, stop := context.WithCancel(klog.NewContext(t.Context(), ktesting.NewLogger(t, ktesting.NewConfig(ktesting.Verbosity(0)))))
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		running.Go(func() {
			if err := process.Work(ctx); err != nil {
				t.Errorf("the controller exited: %v", err)
			}
		})

		pass(time.Minute)
		test(c)
	})
}

// pass advances virtual time, and waits until all goroutines are idle.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (c *cluster) addProxy() {
	pods := c.core.CoreV1().Pods(fleetName)
	labels := map[string]string{"app.kubernetes.io/name": "holdfast-proxy", fleetstatus.ProxyLabel: fleetstatus.ProxyLabelValue}
	pod, err := pods.Create(c.t.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: "proxy", Labels: labels},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "haproxy", Image: "haproxy"}}},
	}, metav1.CreateOptions{})
	must(c.t, err)

	c.agent = fakeagent.New(pod.Name, string(pod.UID), &sync.Mutex{})
	pod.Status = corev1.PodStatus{
		Phase: corev1.PodRunning, PodIP: "192.0.2.1",
		Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
	}
	_, err = pods.UpdateStatus(c.t.Context(), pod, metav1.UpdateOptions{})
	must(c.t, err)
}

// startRequest returns the request that started the pod.
func (c *cluster) startRequest() client.ApplyRequest {
	c.t.Helper()
	c.agent.Lock()
	defer c.agent.Unlock()
	if c.firstApply == nil {
		c.t.Fatal("the controller did not start the new pod")
	}
	return *c.firstApply
}

// verify reads the cluster as kubectl retained verify does.
func (c *cluster) verify() *source.Report {
	c.t.Helper()
	reader, err := source.NewCluster(c.server.Config(fakeapi.Admin), fleetName)
	must(c.t, err)
	report, err := reader.Verify(c.t.Context())
	must(c.t, err)
	return report
}

// recordingAgents sets cluster.firstApply.
type recordingAgents struct {
	fakeagent.Client
	cluster *cluster
}

func (a recordingAgents) Apply(ctx context.Context, target client.Target, request client.ApplyRequest) (*api.Result, error) {
	a.cluster.agent.With(func() {
		if a.cluster.firstApply == nil {
			a.cluster.firstApply = &request
		}
	})
	return a.Client.Apply(ctx, target, request)
}

// acceptingChecker replaces HAProxy, which cannot run in virtual time.
type acceptingChecker struct{}

func (acceptingChecker) Check(context.Context, *checkpoint.Output, check.Priority) (check.Validation, error) {
	return check.Validation{Outcome: check.Valid, Version: fakeagent.DefaultVersion}, nil
}

type unavailable struct{}

func (unavailable) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, errors.New("unavailable")
}
