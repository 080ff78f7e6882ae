package viewfeed

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Client reads objects of the kinds in inventory.Resources. For List and Watch, an empty namespace
// means all namespaces.
type Client interface {
	List(ctx context.Context, kind, namespace string, opts metav1.ListOptions) (runtime.Object, error)
	Watch(ctx context.Context, kind, namespace string, opts metav1.ListOptions) (watch.Interface, error)
	Get(ctx context.Context, kind, namespace, name string) (runtime.Object, error)
}

// ClusterClient returns a Client for a Kubernetes cluster. It reads templates with the dynamic
// client, because HAPTIC's templates may use different field types than Holdfast's.
func ClusterClient(stored versioned.Interface, core kubernetes.Interface, dynamicClient dynamic.Interface) Client {
	haptic := stored.HapticV1alpha1().RESTClient()
	return &clusterClient{
		templates: dynamicClient.Resource(v1alpha1.SchemeGroupVersion.WithResource("haproxytemplateconfigs")),
		others: map[string]resource{
			v1alpha1.KindCfg:     {haptic, "haproxycfgs", &customTypes{&v1alpha1.HAProxyCfg{}, &v1alpha1.HAProxyCfgList{}}},
			v1alpha1.KindMapFile: {haptic, "haproxymapfiles", &customTypes{&v1alpha1.HAProxyMapFile{}, &v1alpha1.HAProxyMapFileList{}}},
			v1alpha1.KindGeneralFile: {
				haptic, "haproxygeneralfiles", &customTypes{&v1alpha1.HAProxyGeneralFile{}, &v1alpha1.HAProxyGeneralFileList{}},
			},
			v1alpha1.KindCRTListFile: {
				haptic, "haproxycrtlistfiles", &customTypes{&v1alpha1.HAProxyCRTListFile{}, &v1alpha1.HAProxyCRTListFileList{}},
			},
			v1alpha1.KindSecret: {core.CoreV1().RESTClient(), "secrets", nil},
			inventory.KindLease: {core.CoordinationV1().RESTClient(), "leases", nil},
			inventory.KindPod:   {core.CoreV1().RESTClient(), "pods", nil},
			inventory.KindEvent: {core.CoreV1().RESTClient(), "events", nil},
		},
	}
}

type clusterClient struct {
	templates dynamic.NamespaceableResourceInterface
	others    map[string]resource
}

// resource is the REST client and resource name for one kind.
type resource struct {
	client rest.Interface
	name   string
	// custom is nil for built-in resources, which are read as protobuf.
	custom *customTypes
}

func (c *clusterClient) request(kind, namespace string) *rest.Request {
	r := c.others[kind]
	request := r.client.Get().NamespaceIfScoped(namespace, namespace != "").Resource(r.name)
	if r.custom != nil {
		return request.SetHeader("Accept", runtime.ContentTypeJSON)
	}
	return request.UseProtobufAsDefault()
}

// List implements Client.
func (c *clusterClient) List(ctx context.Context, kind, namespace string, opts metav1.ListOptions) (runtime.Object, error) {
	if kind == v1alpha1.KindTemplateConfig {
		return c.templates.Namespace(namespace).List(ctx, opts)
	}
	result := c.request(kind, namespace).VersionedParams(&opts, metav1.ParameterCodec).Do(ctx)
	if custom := c.others[kind].custom; custom != nil {
		return decodeResult(result, custom.list)
	}
	return result.Get()
}

// Watch implements Client.
func (c *clusterClient) Watch(ctx context.Context, kind, namespace string, opts metav1.ListOptions) (watch.Interface, error) {
	if kind == v1alpha1.KindTemplateConfig {
		return c.templates.Namespace(namespace).Watch(ctx, opts)
	}
	opts.Watch = true
	request := c.request(kind, namespace).VersionedParams(&opts, metav1.ParameterCodec)
	if custom := c.others[kind].custom; custom != nil {
		return watchJSON(ctx, request, custom.object)
	}
	return request.Watch(ctx)
}

// Get implements Client.
func (c *clusterClient) Get(ctx context.Context, kind, namespace, name string) (runtime.Object, error) {
	if kind == v1alpha1.KindTemplateConfig {
		return c.templates.Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
	}
	result := c.request(kind, namespace).Name(name).Do(ctx)
	if custom := c.others[kind].custom; custom != nil {
		return decodeResult(result, custom.object)
	}
	return result.Get()
}
