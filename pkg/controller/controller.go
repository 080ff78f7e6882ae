package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/pflag"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	hapticv1alpha1 "github.com/holdfast-project/holdfast/generated/clientset/versioned/typed/haptic/v1alpha1"
	templateinformers "github.com/holdfast-project/holdfast/generated/informers/externalversions/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/agent/client"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/pkg/controller/gate"
	"github.com/holdfast-project/holdfast/pkg/controller/httpsource"
	"github.com/holdfast-project/holdfast/pkg/controller/publish"
	"github.com/holdfast-project/holdfast/pkg/controller/render"
	"github.com/holdfast-project/holdfast/pkg/kubeconfig"
	"github.com/holdfast-project/holdfast/pkg/probes"
)

// Options are the flags of a controller.
type Options struct {
	Kubeconfig    string
	Namespace     string
	Template      string
	Identity      string
	AgentPort     int
	AgentCertDir  string
	HAProxy       string
	GateDir       string
	HealthAddress string
}

// AddFlags defines the flags. What the downward API puts into the environment
// is their default. The ports are those of the project's manifests.
func (o *Options) AddFlags(flags *pflag.FlagSet, env func(string) string) {
	flags.StringVar(&o.Kubeconfig, "kubeconfig", "", "kubeconfig file; empty uses the pod's service account")
	flags.StringVar(&o.Namespace, "namespace", env("POD_NAMESPACE"), "namespace of the template and of everything stored for it ($POD_NAMESPACE)")
	flags.StringVar(&o.Template, "template", "", "name of the HAProxyTemplateConfig to serve")
	flags.StringVar(&o.Identity, "identity", env("POD_NAME"), "name of this process in leader election; a suffix makes it unique ($POD_NAME, else the host name)")
	flags.IntVar(&o.AgentPort, "agent-port", 9444, "port of the agents")
	flags.StringVar(&o.AgentCertDir, "agent-cert-dir", "/etc/holdfast/tls", "directory with tls.crt, tls.key and ca.crt of the controller's role, re-read while running")
	flags.StringVar(&o.HAProxy, "haproxy", "haproxy", "HAProxy binary that checks outputs; it should be the version the proxies run")
	flags.StringVar(&o.GateDir, "gate-dir", "", "directory in which outputs are laid out for their check, keys included; empty uses the system's for temporary files")
	flags.StringVar(&o.HealthAddress, "health-address", net.JoinHostPort(env("POD_IP"), "8081"), "address of /healthz, /readyz, /livez and /metrics ($POD_IP)")
}

// Validate reports every problem of the flags at once.
func (o *Options) Validate() error {
	var problems []error
	if o.Namespace == "" {
		problems = append(problems, errors.New("--namespace must name the template's namespace"))
	}
	if o.Template == "" {
		problems = append(problems, errors.New("--template must name a HAProxyTemplateConfig"))
	}
	if o.AgentPort < 1 || o.AgentPort > 65535 {
		problems = append(problems, fmt.Errorf("--agent-port must be a port, is %d", o.AgentPort))
	}
	if _, _, err := net.SplitHostPort(o.HealthAddress); err != nil {
		problems = append(problems, fmt.Errorf("--health-address: %w", err))
	}
	return errors.Join(problems...)
}

// Controller is the process. Its parts outlive terms and hold nothing of one.
type Controller struct {
	Parts
	options  Options
	identity string

	kubernetes kubernetes.Interface
	haptic     versioned.Interface
	dynamic    dynamic.Interface
	discovery  discovery.DiscoveryInterfaceWithContext
	templates  hapticv1alpha1.HAProxyTemplateConfigInterface
	events     *eventWriter

	registry        *prometheus.Registry
	metrics         *Metrics
	electionMetrics *election.Metrics
	publishMetrics  *publish.Metrics
	fleetMetrics    *fleet.Metrics
	health          *health

	// inputs, documents and pods are set before the first session.
	inputs    *render.Inputs
	documents *httpsource.Sources
	pods      *fleet.Discovery
	// accepted outlives terms, so that a new one knows what was accepted before.
	accepted lastAccepted
	// changed is raised when the next render might differ, templateChanged when
	// the template did.
	changed         fleet.Signal
	templateChanged fleet.Signal
	// work is the running term's.
	work     atomic.Pointer[work]
	template atomic.Pointer[v1alpha1.HAProxyTemplateConfig]
}

// Gate judges outputs.
type Gate interface {
	Check(ctx context.Context, output *checkpoint.Output, priority gate.Priority) (gate.Verdict, error)
}

// Parts are the world outside of a controller, which New makes from the flags.
type Parts struct {
	// Config is the way to the API server.
	Config *rest.Config
	Agents fleet.Agents
	Gate   Gate
	// Documents is how httpResources are fetched; nil takes the network.
	Documents http.RoundTripper
}

// New connects to the API server and reads the certificates for the agents. It
// sends no request.
func New(ctx context.Context, options Options, registry *prometheus.Registry) (*Controller, error) {
	if err := options.Validate(); err != nil {
		return nil, err
	}
	config, err := kubeconfig.Load(options.Kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("reading the way to the API server: %w", err)
	}
	// The API server's own flow control is what shares it out. Another limit here would
	// make an intent wait for the files of the last checkpoint.
	config.QPS = -1
	agents, err := client.New(options.AgentCertDir)
	if err != nil {
		return nil, err
	}
	agents.RegisterMetrics(registry)
	checks := gate.New(options.HAProxy, options.GateDir)
	checks.Sweep(ctx)
	return Assemble(options, Parts{Config: config, Agents: agents, Gate: checks}, registry)
}

// Assemble makes a controller from its parts. Of the options it uses those that
// say what to serve and as whom.
func Assemble(options Options, parts Parts, registry *prometheus.Registry) (*Controller, error) {
	host, hostErr := os.Hostname()
	name := cmp.Or(options.Identity, host)
	if name == "" {
		return nil, fmt.Errorf("--identity is empty and the host has no name: %w", hostErr)
	}
	core, coreErr := kubernetes.NewForConfig(parts.Config)
	haptic, hapticErr := versioned.NewForConfig(parts.Config)
	objects, objectsErr := dynamic.NewForConfig(parts.Config)
	if err := errors.Join(coreErr, hapticErr, objectsErr); err != nil {
		return nil, fmt.Errorf("making clients: %w", err)
	}
	metrics := NewMetrics(registry)
	return &Controller{
		Parts: parts, options: options, identity: election.NewIdentity(name),
		kubernetes: core, haptic: haptic, dynamic: objects, discovery: discovery.ToDiscoveryInterfaceWithContext(core.Discovery()),
		templates: haptic.HapticV1alpha1().HAProxyTemplateConfigs(options.Namespace),
		events:    newEventWriter(core.CoreV1(), metrics.Events),
		registry:  registry, metrics: metrics, electionMetrics: election.NewMetrics(registry),
		publishMetrics: publish.NewMetrics(registry), fleetMetrics: fleet.NewMetrics(registry), health: newHealth(),
		changed: fleet.NewSignal(), templateChanged: fleet.NewSignal(),
	}, nil
}

// Run works and serves health and metrics until ctx ends, which is a graceful stop: the
// term is drained and the Lease released before it returns nil.
func (c *Controller) Run(ctx context.Context) error {
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	waitHealth, err := probes.Serve(life, c.options.HealthAddress, c.health.handler(c.registry))
	if err != nil {
		return err
	}
	err = c.Work(ctx)
	end()
	return cmp.Or(err, waitHealth())
}

// Work is Run without the health endpoints: it opens no listener.
func (c *Controller) Work(ctx context.Context) error {
	logger := klog.LoggerWithValues(klog.FromContext(ctx), "template", klog.KRef(c.options.Namespace, c.options.Template))
	ctx = klog.NewContext(ctx, logger)
	// Watches and events must outlive the drain.
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	var background sync.WaitGroup
	background.Go(func() { c.events.Run(life) })

	err := c.serve(ctx, life, &background)
	c.health.ready.Store(false)
	c.Agents.Close()
	end()
	background.Wait()
	if c.inputs != nil {
		c.inputs.Wait()
		c.documents.Wait()
	}
	return err
}

func (c *Controller) serve(ctx, life context.Context, background *sync.WaitGroup) error {
	if err := c.preflight(ctx); err != nil {
		if ctx.Err() != nil {
			return nil // stopped before there was anything to do
		}
		return err
	}
	if err := c.watch(ctx, life, background); err != nil || ctx.Err() != nil {
		return err
	}
	pods, _ := c.pods.Lister.List(labels.Everything()) // a store in memory does not fail to list
	if err := judgePods(pods); err != nil {
		return err
	}
	return c.follow(ctx)
}

// current is the template as it is now, or nil.
func (c *Controller) current() *v1alpha1.HAProxyTemplateConfig { return c.template.Load() }

// watch starts everything that outlives terms, until life ends.
func (c *Controller) watch(ctx, life context.Context, background *sync.WaitGroup) error {
	c.inputs = render.NewInputs(life, render.InputsConfig{
		Client: c.dynamic, Discovery: c.discovery, Namespace: c.options.Namespace, Changed: c.changed.Raise,
	})
	c.registry.MustRegister(c.inputs)
	c.documents = httpsource.New(life, httpsource.Config{
		Changed: c.changed.Raise, Metrics: httpsource.NewMetrics(c.registry), Transport: c.Documents,
	})
	only := fields.OneTermEqualSelector("metadata.name", c.options.Template).String()
	template := templateinformers.NewFilteredHAProxyTemplateConfigInformer(c.haptic, c.options.Namespace, 0, cache.Indexers{},
		func(o *metav1.ListOptions) { o.FieldSelector = only })
	pods := informers.NewSharedInformerFactoryWithOptions(c.kubernetes, 0,
		informers.WithNamespace(c.options.Namespace), informers.WithTransform(fleet.Trim),
	).Core().V1().Pods()
	c.pods = &fleet.Discovery{Lister: pods.Lister().Pods(c.options.Namespace), Template: c.current, Port: c.options.AgentPort}

	_, templateErr := template.AddEventHandler(c.templateHandler(life))
	// Readiness changes most often, and makes no pod due.
	wake := func(any) { c.wakeTerm() }
	_, podsErr := pods.Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: wake, DeleteFunc: wake, UpdateFunc: func(before, after any) {
		if fleet.HasMoved(before.(*corev1.Pod), after.(*corev1.Pod)) {
			c.wakeTerm()
		}
	}})
	if err := errors.Join(templateErr, podsErr); err != nil {
		return err
	}
	for _, informer := range []cache.SharedIndexInformer{template, pods.Informer()} {
		background.Go(func() { informer.RunWithContext(life) })
	}
	c.health.set(componentStart, "the template and the pods are not read yet")
	if !cache.WaitForCacheSync(ctx.Done(), template.HasSynced, pods.Informer().HasSynced) && ctx.Err() == nil {
		return errors.New("watches ended before they began")
	}
	background.Go(func() {
		_ = wait.PollUntilContextCancel(life, observePause, false, func(ctx context.Context) (done bool, err error) {
			c.observeInputs(ctx)
			return false, nil
		})
	})
	return nil
}

// templateHandler keeps the newest template, with the watches it asks for.
func (c *Controller) templateHandler(ctx context.Context) cache.ResourceEventHandler {
	take := func(template *v1alpha1.HAProxyTemplateConfig) {
		before := c.current()
		// Generations go back with a restored store, so that one may mean two specs.
		news := template == nil || before == nil || before.UID != template.UID || !reflect.DeepEqual(before.Spec, template.Spec)
		if news {
			// First the watches, so that no render meets a template whose inputs
			// are not read yet.
			var spec v1alpha1.HAProxyTemplateConfigSpec
			if template != nil {
				spec = template.Spec
			}
			// The next render says the same to the template's owner.
			if err := c.inputs.Update(spec.WatchedResources); err != nil {
				klog.FromContext(ctx).V(2).Info("Kept the previous watches", "err", err)
			}
			if err := c.documents.Update(spec.HTTPResources); err != nil {
				klog.FromContext(ctx).V(2).Info("Kept the previous documents", "err", err)
			}
		}
		c.template.Store(template)
		if news {
			c.templateChanged.Raise()
			c.changed.Raise()
			c.wakeTerm()
		}
	}
	return cache.ResourceEventHandlerFuncs{
		AddFunc:    func(object any) { take(object.(*v1alpha1.HAProxyTemplateConfig)) },
		UpdateFunc: func(_, object any) { take(object.(*v1alpha1.HAProxyTemplateConfig)) },
		DeleteFunc: func(any) { take(nil) },
	}
}

// wakeTerm makes the running term look at the fleet again.
func (c *Controller) wakeTerm() {
	if w := c.work.Load(); w != nil {
		w.fleet.Wake()
	}
}
