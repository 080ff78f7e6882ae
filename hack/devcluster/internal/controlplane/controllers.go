//go:build !prebuilt

package controlplane

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apiserver/pkg/quota/v1/generic"
	"k8s.io/client-go/discovery/cached/memory"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/metadata/metadatainformer"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/restmapper"
	"k8s.io/client-go/scale"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/util/keyutil"
	"k8s.io/controller-manager/pkg/clientbuilder"
	"k8s.io/controller-manager/pkg/informerfactory"
	"k8s.io/klog/v2"
	"k8s.io/kubernetes/pkg/controller"
	"k8s.io/kubernetes/pkg/controller/certificates/rootcacertpublisher"
	"k8s.io/kubernetes/pkg/controller/clusterroleaggregation"
	"k8s.io/kubernetes/pkg/controller/deployment"
	"k8s.io/kubernetes/pkg/controller/disruption"
	"k8s.io/kubernetes/pkg/controller/endpointslice"
	"k8s.io/kubernetes/pkg/controller/garbagecollector"
	"k8s.io/kubernetes/pkg/controller/job"
	"k8s.io/kubernetes/pkg/controller/namespace"
	"k8s.io/kubernetes/pkg/controller/replicaset"
	"k8s.io/kubernetes/pkg/controller/resourcequota"
	"k8s.io/kubernetes/pkg/controller/serviceaccount"
	"k8s.io/kubernetes/pkg/controller/ttlafterfinished"
	quota "k8s.io/kubernetes/pkg/quota/v1/install"
	tokens "k8s.io/kubernetes/pkg/serviceaccount"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/pki"
	"github.com/holdfast-project/holdfast/hack/devcluster/internal/state"
)

const (
	// resync is the informer resync period. discoveryPeriod is how often API discovery is
	// refreshed to pick up new resource types.
	resync, discoveryPeriod = 12 * time.Hour, 30 * time.Second
	workers                 = 5
)

// controllers runs the subset of kube-controller-manager that Deployments, Jobs, Services, quotas
// and garbage collection need. The full set would account for a tenth of the code compiled into
// this binary.
type controllers struct {
	// clientBuilder gives each controller its own service account, with that controller's RBAC
	// permissions.
	clientBuilder    clientbuilder.ControllerClientBuilder
	typedInformers   informers.SharedInformerFactory
	allInformers     informerfactory.InformerFactory
	metadata         metadata.Interface
	mapper           *restmapper.DeferredDiscoveryRESTMapper
	informersStarted chan struct{}
	runs             []func(context.Context)
}

// RunControllers runs the kube-controller-manager controllers until ctx is canceled.
func RunControllers(ctx context.Context, dir state.Dir) error {
	files := pki.FilesIn(dir.Path("pki"))
	config, err := clientcmd.BuildConfigFromFlags("", files.ControllerManager)
	if err != nil {
		return err
	}
	config.QPS = 200
	config.Burst = 400
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	meta, err := metadata.NewForConfig(config)
	if err != nil {
		return err
	}
	err = wait.PollUntilContextCancel(ctx, 100*time.Millisecond, true, func(ctx context.Context) (bool, error) {
		return client.Discovery().RESTClient().Get().AbsPath("/readyz").Do(ctx).Error() == nil, nil
	})
	if err != nil {
		return nil // canceled before the API server became ready
	}
	shared := informers.NewSharedInformerFactory(client, resync)
	c := &controllers{
		clientBuilder:  clientbuilder.NewDynamicClientBuilder(rest.AnonymousClientConfig(config), client.CoreV1(), metav1.NamespaceSystem),
		typedInformers: shared, allInformers: informerfactory.NewInformerFactory(shared, metadatainformer.NewSharedInformerFactory(meta, resync)), metadata: meta,
		mapper: restmapper.NewDeferredDiscoveryRESTMapper(memory.NewMemCacheClient(client.Discovery())), informersStarted: make(chan struct{}),
	}
	if err := errors.Join(c.addWorkloadControllers(ctx), c.addAccountControllers(ctx, files, client), c.addQuotaControllers(ctx), c.addDeletionControllers(ctx)); err != nil {
		return fmt.Errorf("preparing controllers: %w", err)
	}
	c.add(func(ctx context.Context) {
		wait.UntilWithContext(ctx, func(context.Context) { c.mapper.Reset() }, discoveryPeriod)
	})
	c.allInformers.Start(ctx.Done())
	close(c.informersStarted)
	var running sync.WaitGroup
	for _, run := range c.runs {
		running.Go(func() { run(ctx) })
	}
	running.Wait()
	return nil
}

func (c *controllers) add(loop func(context.Context)) { c.runs = append(c.runs, loop) }

// addWorkloadControllers adds the Deployment, ReplicaSet, Job, TTL-after-finished and
// EndpointSlice controllers.
func (c *controllers) addWorkloadControllers(ctx context.Context) error {
	core := c.typedInformers.Core().V1()
	apps := c.typedInformers.Apps().V1()
	batch := c.typedInformers.Batch().V1()
	deployments, err := deployment.NewDeploymentController(ctx, apps.Deployments(), apps.ReplicaSets(), core.Pods(), c.clientBuilder.ClientOrDie("deployment-controller"))
	if err != nil {
		return err
	}
	jobs, err := job.NewController(ctx, c.clientBuilder.ClientOrDie("job-controller"), core.Pods(), batch.Jobs(), nil, nil)
	if err != nil {
		return err
	}
	replicas := replicaset.NewReplicaSetController(ctx, apps.ReplicaSets(), core.Pods(), c.clientBuilder.ClientOrDie("replicaset-controller"), replicaset.BurstReplicas)
	finished := ttlafterfinished.New(ctx, batch.Jobs(), c.clientBuilder.ClientOrDie("ttl-after-finished-controller"))
	const endpointsPerSlice = 100
	endpoints := endpointslice.NewController(ctx, core.Pods(), core.Services(), core.Nodes(), c.typedInformers.Discovery().V1().EndpointSlices(),
		endpointsPerSlice, c.clientBuilder.ClientOrDie("endpointslice-controller"), 0)
	for _, each := range []interface{ Run(context.Context, int) }{deployments, jobs, replicas, finished, endpoints} {
		c.add(func(ctx context.Context) { each.Run(ctx, workers) })
	}
	return nil
}

// addAccountControllers adds the ServiceAccount, token, root CA publisher and ClusterRole
// aggregation controllers.
func (c *controllers) addAccountControllers(ctx context.Context, files pki.Files, root kubernetes.Interface) error {
	core := c.typedInformers.Core().V1()
	caPEM, err := os.ReadFile(files.ClusterCA)
	if err != nil {
		return err
	}
	key, err := keyutil.PrivateKeyFromFile(files.ServiceAccountKey)
	if err != nil {
		return err
	}
	generator, err := tokens.JWTTokenGenerator(tokens.LegacyIssuer, key)
	if err != nil {
		return err
	}
	logger := klog.FromContext(ctx)
	accounts, err := serviceaccount.NewServiceAccountsController(logger, core.ServiceAccounts(), core.Namespaces(),
		c.clientBuilder.ClientOrDie("service-account-controller"), serviceaccount.DefaultServiceAccountsControllerOptions())
	if err != nil {
		return err
	}
	secrets, err := serviceaccount.NewTokensController(logger, core.ServiceAccounts(), core.Secrets(), root,
		serviceaccount.TokensControllerOptions{TokenGenerator: generator, RootCA: caPEM})
	if err != nil {
		return err
	}
	publisher, err := rootcacertpublisher.NewPublisher(core.ConfigMaps(), core.Namespaces(), c.clientBuilder.ClientOrDie("root-ca-cert-publisher"), caPEM)
	if err != nil {
		return err
	}
	roles := clusterroleaggregation.NewClusterRoleAggregation(c.typedInformers.Rbac().V1().ClusterRoles(), c.clientBuilder.ClientOrDie("clusterrole-aggregation-controller").RbacV1())
	for _, each := range []interface{ Run(context.Context, int) }{accounts, secrets, publisher, roles} {
		c.add(func(ctx context.Context) { each.Run(ctx, workers) })
	}
	return nil
}

// addQuotaControllers adds the PodDisruptionBudget and ResourceQuota controllers.
func (c *controllers) addQuotaControllers(ctx context.Context) error {
	core := c.typedInformers.Core().V1()
	apps := c.typedInformers.Apps().V1()
	evictions := c.clientBuilder.ClientOrDie("disruption-controller")
	scales, err := scale.NewForConfig(c.clientBuilder.ConfigOrDie("disruption-controller"), c.mapper, dynamic.LegacyAPIPathResolverFunc,
		scale.NewDiscoveryScaleKindResolver(evictions.Discovery()))
	if err != nil {
		return err
	}
	budgets := disruption.NewDisruptionController(ctx, core.Pods(), c.typedInformers.Policy().V1().PodDisruptionBudgets(), core.ReplicationControllers(),
		apps.ReplicaSets(), apps.Deployments(), apps.StatefulSets(), evictions, c.mapper, scales, evictions.Discovery())
	c.add(func(ctx context.Context) { budgets.Run(ctx, 1) })

	client := c.clientBuilder.ClientOrDie("resourcequota-controller")
	quotaConfig, err := quota.NewQuotaConfigurationForControllers(generic.ListerFuncForResourceFunc(c.typedInformers.ForResource), c.typedInformers)
	if err != nil {
		return err
	}
	quotas, err := resourcequota.NewController(ctx, &resourcequota.ControllerOptions{
		QuotaClient: client.CoreV1(), ResourceQuotaInformer: core.ResourceQuotas(),
		ResyncPeriod: controller.StaticResyncPeriodFunc(5 * time.Minute), ReplenishmentResyncPeriod: func() time.Duration { return resync },
		InformerFactory: c.allInformers, InformersStarted: c.informersStarted,
		DiscoveryFunc: client.Discovery().ServerPreferredNamespacedResources, IgnoredResourcesFunc: quotaConfig.IgnoredResources,
		Registry: generic.NewRegistry(quotaConfig.Evaluators()), UpdateFilter: quota.DefaultUpdateFilter(),
	})
	if err != nil {
		return err
	}
	c.add(func(ctx context.Context) { quotas.Run(ctx, workers) })
	c.add(func(ctx context.Context) {
		quotas.Sync(ctx, client.Discovery().ServerPreferredNamespacedResources, discoveryPeriod)
	})
	return nil
}

// addDeletionControllers adds the namespace controller and the garbage collector.
func (c *controllers) addDeletionControllers(ctx context.Context) error {
	const namespaces, collector = "namespace-controller", "generic-garbage-collector"
	config := c.clientBuilder.ConfigOrDie(namespaces)
	config.QPS *= 20 // as in kube-controller-manager: this controller lists every resource type
	config.Burst *= 100
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	objects, err := metadata.NewForConfig(config)
	if err != nil {
		return err
	}
	namespaceController := namespace.NewNamespaceController(ctx, client, objects, client.Discovery().ServerPreferredNamespacedResources,
		c.typedInformers.Core().V1().Namespaces(), 5*time.Minute, corev1.FinalizerKubernetes)
	c.add(func(ctx context.Context) { namespaceController.Run(ctx, 10) })

	if objects, err = metadata.NewForConfig(c.clientBuilder.ConfigOrDie(collector)); err != nil {
		return err
	}
	graph := garbagecollector.NewDependencyGraphBuilder(ctx, c.metadata, c.mapper, garbagecollector.DefaultIgnoredResources(), c.allInformers, c.informersStarted)
	garbage, err := garbagecollector.NewComposedGarbageCollector(ctx, c.clientBuilder.ClientOrDie(collector), objects, c.mapper, graph)
	if err != nil {
		return err
	}
	c.add(func(ctx context.Context) { garbage.Run(ctx, 20, discoveryPeriod) })
	c.add(func(ctx context.Context) {
		garbage.Sync(ctx, c.clientBuilder.DiscoveryClientOrDie(collector), discoveryPeriod)
	})
	return nil
}
