package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	hapticv1alpha1 "github.com/holdfast-project/holdfast/generated/clientset/versioned/typed/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/internal/endpoints/sender"
	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/ingress/certificates"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/render/httpsource"
	"github.com/holdfast-project/holdfast/internal/render/watches"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/kubeconfig"
	"github.com/holdfast-project/holdfast/internal/util/probes"
	"github.com/holdfast-project/holdfast/internal/util/typedinformer"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/pkg/controller/recovery"
)

// Options holds the controller's command-line flags.
type Options struct {
	Kubeconfig    string
	Namespace     string
	Template      string
	Identity      string
	AgentPort     int
	AgentCertDir  string
	HAProxy       string
	CheckDir      string
	HealthAddress string
	AllowUnsafe   bool
	// EndpointNamespaces is empty for all namespaces.
	EndpointNamespaces []string
	RecoveryOnly       bool
}

// AddFlags registers the flags. env looks up the downward API's environment variables, which
// provide defaults. The default ports match the shipped manifests.
func (o *Options) AddFlags(flags *pflag.FlagSet, env func(string) string) {
	flags.StringVar(&o.Kubeconfig, "kubeconfig", "", "path to a kubeconfig file; if empty, the pod's service account is used")
	flags.StringVar(&o.Namespace, "namespace", env("POD_NAMESPACE"), "namespace of the template and of the objects stored for it (defaults to $POD_NAMESPACE)")
	flags.StringVar(&o.Template, "template", "", "name of the HAProxyTemplateConfig to reconcile (required)")
	flags.StringVar(&o.Identity, "identity", env("POD_NAME"), "leader election identity, to which a unique suffix is added (defaults to $POD_NAME, or else the host name)")
	flags.StringSliceVar(&o.EndpointNamespaces, "endpoint-namespaces", nil, "namespaces whose Services and EndpointSlices are watched and streamed to the proxies; if empty, all namespaces")
	flags.IntVar(&o.AgentPort, "agent-port", 9444, "port that the agents listen on")
	flags.StringVar(&o.AgentCertDir, "agent-cert-dir", "/etc/holdfast/tls", "directory with the controller's tls.crt, tls.key and ca.crt; changes are reloaded")
	flags.StringVar(&o.HAProxy, "haproxy", "haproxy", "HAProxy binary that validates outputs; use the version that the proxies run")
	flags.StringVar(&o.CheckDir, "check-dir", "", "directory for the temporary files of haproxy -c, which include private keys; defaults to the system's temporary directory")
	flags.BoolVar(&o.AllowUnsafe, check.AllowUnsafeFlag, false, "allow lua-load and paths outside the output; anyone who can edit the template can then run code in the controller and read its credentials")
	flags.BoolVar(&o.RecoveryOnly, "recovery-only", false, "run as the recovery controller: send endpoints, and start new pods from the checkpoint while no controller leads, but never render")
	flags.StringVar(&o.HealthAddress, "health-address", net.JoinHostPort(env("POD_IP"), "8081"), "listen address for /healthz, /readyz, /livez and /metrics (the host defaults to $POD_IP)")
}

// Validate returns an error that lists all invalid flags.
func (o *Options) Validate() error {
	var problems []error
	if o.Namespace == "" {
		problems = append(problems, errors.New("--namespace is required"))
	}
	if o.Template == "" {
		problems = append(problems, errors.New("--template is required"))
	}
	if o.AgentPort < 1 || o.AgentPort > 65535 {
		problems = append(problems, fmt.Errorf("--agent-port must be between 1 and 65535, got %d", o.AgentPort))
	}
	if _, _, err := net.SplitHostPort(o.HealthAddress); err != nil {
		problems = append(problems, fmt.Errorf("--health-address: %w", err))
	}
	for _, namespace := range o.EndpointNamespaces {
		if len(validation.IsDNS1123Label(namespace)) > 0 {
			problems = append(problems, fmt.Errorf("--endpoint-namespaces: %q is not the name of a namespace; omit the flag to watch all", namespace))
		}
	}
	return errors.Join(problems...)
}

// Controller is the controller process. It holds the clients and watches that outlive leadership terms.
type Controller struct {
	options  Options
	identity string
	// sizeLimit is the size limit of a checkpoint. Tests lower it.
	sizeLimit int

	agents    Agents
	checker   Checker
	transport http.RoundTripper

	kubernetes     kubernetes.Interface
	haptic         versioned.Interface
	dynamic        dynamic.Interface
	discovery      discovery.DiscoveryInterfaceWithContext
	templateClient hapticv1alpha1.HAProxyTemplateConfigInterface
	events         *eventWriter

	registry        *prometheus.Registry
	metrics         *Metrics
	electionMetrics *election.Metrics
	publishMetrics  *publish.Metrics
	recoveryMetrics *recovery.Metrics
	health          *health

	templates *templateWatch
	sender    *sender.Sender
	// reserved are the administrative ports of the fleet's pods, which are an input of rendering in strict mode.
	reserved atomic.Pointer[addresses.Reserved]
	// inputs and pods are set before the first election.
	inputs *inputs
	pods   *fleet.Discovery
	// inputsChanged is raised when the next render might differ.
	inputsChanged wakeup.Signal
	// certificates are those of the last output that this process deployed or inherited, or nil.
	certificates atomic.Pointer[certificates.Served]
	// term is the running term, or nil.
	term atomic.Pointer[leaderTerm]
}

// Checker validates outputs with HAProxy. A check.Checker implements it.
type Checker interface {
	Check(ctx context.Context, output *checkpoint.Output, priority check.Priority) (check.Verdict, error)
}

// Parts are a controller's external dependencies. New creates them from the flags, and tests replace them.
type Parts struct {
	// Config connects to the Kubernetes API server.
	Config  *rest.Config
	Agents  Agents
	Checker Checker
	// Documents fetches httpResources. If it is nil, they are fetched over the network.
	Documents http.RoundTripper
}

// New creates the API clients and loads the certificates for connecting to agents. It sends no
// requests.
func New(ctx context.Context, options Options, registry *prometheus.Registry) (*Controller, error) {
	if err := options.Validate(); err != nil {
		return nil, err
	}
	config, err := kubeconfig.Load(options.Kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("loading kubeconfig: %w", err)
	}
	// Rely on API Priority and Fairness. A client-side rate limit would make an intent write wait
	// behind the files of the last checkpoint.
	config.QPS = -1
	// Compressing large responses costs CPU time on both sides, and the controller runs in the cluster.
	config.DisableCompression = true
	agents, err := client.New(options.AgentCertDir)
	if err != nil {
		return nil, err
	}
	agents.RegisterMetrics(registry)
	checks := check.New(options.HAProxy, options.CheckDir)
	checks.AllowUnsafe = options.AllowUnsafe
	checks.Sweep(ctx)
	return Assemble(options, Parts{Config: config, Agents: agents, Checker: checks}, registry)
}

// Assemble creates a controller from its parts. It uses only the Namespace, Template, Identity,
// EndpointNamespaces, RecoveryOnly, AgentPort and HealthAddress options.
func Assemble(options Options, parts Parts, registry *prometheus.Registry) (*Controller, error) {
	host, hostErr := os.Hostname()
	name := cmp.Or(options.Identity, host)
	if name == "" {
		return nil, fmt.Errorf("--identity is empty and the host name is unavailable: %w", hostErr)
	}
	core, coreErr := kubernetes.NewForConfig(parts.Config)
	haptic, hapticErr := versioned.NewForConfig(parts.Config)
	objects, objectsErr := dynamic.NewForConfig(parts.Config)
	if err := errors.Join(coreErr, hapticErr, objectsErr); err != nil {
		return nil, fmt.Errorf("creating API clients: %w", err)
	}
	electionRegistry := registry
	holder := name
	if options.RecoveryOnly {
		holder += fencing.RecoveryHolderSuffix
		electionRegistry = prometheus.NewRegistry() // not served, because alerts count controllers by these metrics
	}
	metrics := NewMetrics(registry)
	c := &Controller{
		agents: parts.Agents, checker: parts.Checker, transport: parts.Documents, options: options, identity: election.NewIdentity(holder),
		kubernetes: core, haptic: haptic, dynamic: objects, discovery: discovery.ToDiscoveryInterfaceWithContext(core.Discovery()),
		templateClient: haptic.HapticV1alpha1().HAProxyTemplateConfigs(options.Namespace),
		events:         newEventWriter(core.CoreV1(), metrics.Events),
		registry:       registry, metrics: metrics, electionMetrics: election.NewMetrics(electionRegistry),
		publishMetrics: publish.NewMetrics(registry), recoveryMetrics: recovery.NewMetrics(registry), health: newHealth(),
		templates: &templateWatch{changed: wakeup.New()}, inputsChanged: wakeup.New(), sizeLimit: publish.MaxCheckpointBytes,
	}
	c.sender = c.newSender(name)
	return c, nil
}

// Run runs the controller and serves health and metrics until ctx ends. It then drains the term,
// releases the Lease and returns nil.
func (c *Controller) Run(ctx context.Context) error {
	processCtx, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	waitHealth, err := probes.Serve(processCtx, c.options.HealthAddress, c.health.handler(c.registry))
	if err != nil {
		return err
	}
	err = c.Work(ctx)
	end()
	return cmp.Or(err, waitHealth())
}

// Work is like Run, but does not serve health and metrics.
func (c *Controller) Work(ctx context.Context) error {
	logger := klog.LoggerWithValues(klog.FromContext(ctx), "template", klog.KRef(c.options.Namespace, c.options.Template))
	ctx = klog.NewContext(ctx, logger)
	// Watches and events must outlive the drain.
	processCtx, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	var background sync.WaitGroup
	background.Go(func() { c.events.Run(processCtx) })

	err := c.serve(ctx, processCtx, &background)
	c.health.ready.Store(false)
	c.agents.Close()
	end()
	background.Wait()
	if c.inputs != nil {
		c.inputs.watches.Wait()
		c.inputs.documents.Wait()
	}
	return err
}

func (c *Controller) serve(ctx, processCtx context.Context, background *sync.WaitGroup) error {
	podsSynced, err := c.startSender(processCtx, background)
	if err != nil {
		return err
	}
	if err := c.allowExistingFleet(ctx, c.preflight(ctx)); err != nil {
		if ctx.Err() != nil {
			return nil // stopped during startup
		}
		return err
	}
	if err := c.startWatches(ctx, processCtx, background, podsSynced); err != nil || ctx.Err() != nil {
		return err
	}
	pods, _ := c.pods.Lister.List(labels.Everything()) // listing an informer's cache cannot fail
	if err := c.allowExistingFleet(ctx, checkNoHAPTICController(pods)); err != nil {
		return err
	}
	if c.options.RecoveryOnly {
		return c.runRecovery(ctx)
	}
	c.inputs.open(processCtx)
	return c.runElections(ctx)
}

// startWatches starts the informers and fetchers that outlive terms. They run until processCtx
// ends. The template's own resources are read only after inputs.open.
func (c *Controller) startWatches(ctx, processCtx context.Context, background *sync.WaitGroup, podsSynced cache.InformerSynced) error {
	c.inputs = &inputs{
		watches: watches.New(processCtx, watches.Config{
			Client: c.dynamic, Discovery: c.discovery, Namespace: c.options.Namespace, Changed: c.inputsChanged.Raise,
		}),
		documents: httpsource.New(processCtx, httpsource.Config{
			Changed: c.inputsChanged.Raise, Metrics: httpsource.NewMetrics(c.registry), Transport: c.transport,
		}),
	}
	c.registry.MustRegister(c.inputs.watches)
	only := fields.OneTermEqualSelector("metadata.name", c.options.Template).String()
	template := typedinformer.New(c.haptic.HapticV1alpha1().HAProxyTemplateConfigs(c.options.Namespace), &v1alpha1.HAProxyTemplateConfig{}, only)
	if _, err := template.AddEventHandler(c.templateHandler(processCtx)); err != nil {
		return err
	}
	background.Go(func() { template.RunWithContext(processCtx) })
	c.health.set(componentStart, "waiting for the template and pod caches to sync")
	if !cache.WaitForCacheSync(ctx.Done(), template.HasSynced, podsSynced) && ctx.Err() == nil {
		return errors.New("the template and pod watches stopped before they synced")
	}
	return nil
}

// startSender runs the pod informer and the sender until ctx ends. Neither waits for the CRDs or the template.
func (c *Controller) startSender(ctx context.Context, background *sync.WaitGroup) (podsSynced cache.InformerSynced, _ error) {
	pods := informers.NewSharedInformerFactoryWithOptions(c.kubernetes, 0,
		informers.WithNamespace(c.options.Namespace), informers.WithTransform(fleet.TrimPod),
	).Core().V1().Pods()
	c.pods = &fleet.Discovery{Lister: pods.Lister().Pods(c.options.Namespace), Template: c.templates.current, Port: c.options.AgentPort}
	informer := pods.Informer()
	wake := func(any) { c.wakeFleet() }
	_, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: wake, DeleteFunc: wake, UpdateFunc: func(before, after any) {
		if fleet.NeedsRediscovery(before.(*corev1.Pod), after.(*corev1.Pod)) {
			c.wakeFleet()
		}
	}})
	if err != nil {
		return nil, err
	}
	background.Go(func() {
		// Wait for kube-apiserver here, because the informer's own backoff would delay the start by up to a minute.
		for ctx.Err() == nil && !c.canListPods(ctx) {
			sleep(ctx, 2*time.Second, nil)
		}
		informer.RunWithContext(ctx)
	})
	background.Go(func() {
		if cache.WaitFor(ctx, "", informer.HasSyncedChecker()) {
			c.sender.Run(ctx)
		}
	})
	return informer.HasSynced, nil
}

func (c *Controller) canListPods(ctx context.Context) bool {
	_, err := c.kubernetes.CoreV1().Pods(c.options.Namespace).List(ctx, metav1.ListOptions{Limit: 1})
	if err != nil {
		klog.FromContext(ctx).Error(err, "Cannot list the fleet's pods, will retry")
	}
	return err == nil
}

// resyncTemplateStatus makes the running term restore the status if another client changed it.
func (c *Controller) resyncTemplateStatus() {
	if t := c.term.Load(); t != nil {
		t.reporter.status.TemplateChanged()
	}
}

func (c *Controller) patchIngressStatus(ctx context.Context, name cache.ObjectName, patch []byte) error {
	_, err := c.kubernetes.NetworkingV1().Ingresses(name.Namespace).Patch(ctx, name.Name, types.MergePatchType, patch, metav1.PatchOptions{}, "status")
	return err
}

// wakeFleet makes the sender and the running term discover the proxy pods again.
func (c *Controller) wakeFleet() {
	c.sender.PodsChanged()
	if t := c.term.Load(); t != nil {
		t.fleet.Wake()
		t.fleetReporter.changed.Raise()
	}
}
