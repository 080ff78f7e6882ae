package brokensites

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/apiserver/routefeed"
	"github.com/holdfast-project/holdfast/internal/apiserver/viewfeed"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller"
	"github.com/holdfast-project/holdfast/pkg/controller/leader"
	"github.com/holdfast-project/holdfast/pkg/registry"
	"github.com/holdfast-project/holdfast/pkg/registry/servedroute"
	"github.com/holdfast-project/holdfast/test/framework/agenttest"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
)

// cluster is a fleet with two proxies.
type cluster struct {
	t      *testing.T
	server *fakeapi.Server
	admin  *controllertest.Installation
	// etcd holds back all requests and watch events while it is closed, except those of the test itself.
	etcd    gate
	proxies []*proxy
	// runDirs has a link to the sockets of each proxy, named after its address.
	runDirs string
	// authority issues the certificates of the sites.
	authority            *certificates.Authority
	agentPort, httpsPort int
	routes               *servedroute.Storage
}

// newCluster has only the API server and the template. Add the sites before startFleet, so that they are rendered only once.
func newCluster(t *testing.T) *cluster {
	c := &cluster{
		t: t, server: fakeapi.New(fakeapi.Options{}), authority: certificates.NewAuthority(t, "sites"),
		agentPort: freeport.Reserve(t), httpsPort: freeport.Reserve(t),
	}
	c.server.Hooks(fakeapi.Hooks{
		Before: func(ctx context.Context, _ fakeapi.Call) error { return c.etcd.pass(ctx) },
		Event:  func(ctx context.Context, _ fakeapi.Call, _, _ string) error { return c.etcd.pass(ctx) },
	})

	config := c.server.Config(fakeapi.Admin)
	c.admin = &controllertest.Installation{
		T: t, Server: c.server, Core: kubernetes.NewForConfigOrDie(config), Haptic: versioned.NewForConfigOrDie(config),
	}
	c.put("Namespace", "", controllertest.Namespace, "{}")
	c.putCertificate(controllertest.Namespace, "default", "default.example", nil)

	var spec v1alpha1.HAProxyTemplateConfigSpec
	c.must(yaml.UnmarshalStrict(fmt.Appendf(nil, `{podSelector: {matchLabels: {app: proxy}}, ingress: {
		listeners: {addresses: [127.0.0.1], httpPort: %d, httpsPort: %d}, accessLog: {enabled: false}, limits: {threads: 1},
		tls: {defaultCertificate: {namespace: edge, name: default}}}}`, freeport.Reserve(t), c.httpsPort), &spec))
	c.admin.Set(spec)

	runDirs, err := os.MkdirTemp("", "run") // t.TempDir can be too long for a socket
	c.must(err)
	t.Cleanup(func() { _ = os.RemoveAll(runDirs) })
	c.runDirs = runDirs
	return c
}

func (c *cluster) startFleet() {
	ca := agenttest.NewCA(c.t)
	c.proxies = []*proxy{c.startProxy(ca, "127.0.0.2"), c.startProxy(ca, "127.0.0.3")}
	c.startController(ca)
	c.startViews()
}

func (c *cluster) must(err error) {
	c.t.Helper()
	c.admin.Must(err)
}

// run calls work in the background, and waits for it when the test ends.
func (c *cluster) run(work func(ctx context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { work(klog.NewContext(c.t.Context(), controllertest.Logger(c.t.Name()))) })
	c.t.Cleanup(running.Wait)
}

func (c *cluster) startController(ca *agenttest.CA) {
	dir := c.t.TempDir()
	ca.Issue(c.t, dir, api.ControllerName)
	agents, err := client.New(dir)
	c.must(err)

	process, err := controller.Assemble(
		controller.Options{Namespace: controllertest.Namespace, Template: controllertest.TemplateName, Identity: "controller", AgentPort: c.agentPort},
		controller.Parts{
			Config: c.server.Config("controller"), Agents: agents, Checker: controllertest.AcceptingChecker{},
			Library: &leader.Library{Release: "test", Expand: c.expandForLoopback},
		},
		prometheus.NewRegistry())
	c.must(err)

	c.run(func(ctx context.Context) {
		if err := process.Work(ctx); err != nil {
			c.t.Errorf("the controller has exited: %v", err)
		}
	})
}

// startViews connects the feeds and the storage of ServedRoutes as holdfast-apiserver does.
func (c *cluster) startViews() {
	config := c.server.Config("apiserver")
	core, dynamicClient := kubernetes.NewForConfigOrDie(config), dynamic.NewForConfigOrDie(config)
	metrics := viewfeed.NewMetrics(prometheus.NewRegistry())
	caches := viewfeed.NewViews(time.Now(), metrics)
	c.t.Cleanup(caches.Close)

	routes := routefeed.New(core, dynamicClient, routefeed.AllowedNamespaces{controllertest.Namespace: sets.New(metav1.NamespaceAll)}, caches)
	feed := viewfeed.New(viewfeed.Config{
		Client: viewfeed.ClusterClient(versioned.NewForConfigOrDie(config), core, dynamicClient),
		Views:  caches, Metrics: metrics, Observe: routes.Observe,
	})
	c.run(feed.Run)
	c.run(func(ctx context.Context) { routes.Run(ctx, feed) })

	c.routes = servedroute.NewStorage(caches.Routes, registry.Coverage{
		CheckFresh:      func(string) error { return cmp.Or(feed.CheckFresh(""), routes.Check()) },
		CheckVerified:   func(string) error { return feed.CheckVerified("") },
		OmitUnavailable: feed.OmitUnavailable,
	}, routes.CatchUp)
}

// servedRoutes lists the views of a namespace.
func (c *cluster) servedRoutes(namespace string) ([]views.ServedRoute, error) {
	list, err := c.routes.List(request.WithNamespace(c.t.Context(), namespace), nil)
	if err != nil {
		return nil, err
	}
	return list.(*views.ServedRouteList).Items, nil
}

// put creates or updates an object. fields is YAML.
func (c *cluster) put(kind, namespace, name, fields string) {
	c.t.Helper()
	object := &unstructured.Unstructured{}
	c.must(yaml.Unmarshal([]byte(strings.ReplaceAll(fields, "\t", " ")), &object.Object))
	object.SetGroupVersionKind(controllertest.WatchedKinds[kind].GroupVersion().WithKind(kind))
	object.SetNamespace(namespace)
	object.SetName(name)

	_, err := c.clientFor(kind, namespace).Apply(c.t.Context(), name, object, metav1.ApplyOptions{FieldManager: "tenant", Force: true})
	c.must(err)
}

func (c *cluster) clientFor(kind, namespace string) dynamic.ResourceInterface {
	return dynamic.NewForConfigOrDie(c.server.Config(fakeapi.Admin)).Resource(controllertest.WatchedKinds[kind]).Namespace(namespace)
}

// gate blocks its callers while it is closed. The zero value is open.
type gate struct {
	mu sync.Mutex
	// opened is nil while the gate is open.
	opened chan struct{}
}

func (g *gate) close() (open func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.opened = make(chan struct{})
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		close(g.opened)
		g.opened = nil
	}
}

func (g *gate) pass(ctx context.Context) error {
	g.mu.Lock()
	opened := g.opened
	g.mu.Unlock()
	if opened == nil {
		return nil
	}

	select {
	case <-opened:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
