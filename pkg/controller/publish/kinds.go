package publish

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/generated/clientset/versioned/scheme"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// Clients reach the stored kinds in the template's namespace.
type Clients struct {
	outputs *kind
	// files are the kinds of files in the order in which they are listed and written.
	files []*kind
}

// NewClients takes them from two clientsets.
func NewClients(haptic versioned.Interface, core kubernetes.Interface, namespace string) Clients {
	client, secrets := haptic.HapticV1alpha1().RESTClient(), core.CoreV1().RESTClient()
	return Clients{
		outputs: &kind{v1alpha1.KindCfg, "haproxycfgs", namespace, client, &v1alpha1.HAProxyCfg{}, &v1alpha1.HAProxyCfgList{}},
		files: []*kind{
			{v1alpha1.KindMapFile, "haproxymapfiles", namespace, client, &v1alpha1.HAProxyMapFile{}, &v1alpha1.HAProxyMapFileList{}},
			{v1alpha1.KindGeneralFile, "haproxygeneralfiles", namespace, client, &v1alpha1.HAProxyGeneralFile{}, &v1alpha1.HAProxyGeneralFileList{}},
			{v1alpha1.KindCRTListFile, "haproxycrtlistfiles", namespace, client, &v1alpha1.HAProxyCRTListFile{}, &v1alpha1.HAProxyCRTListFileList{}},
			{v1alpha1.KindSecret, "secrets", namespace, secrets, &corev1.Secret{}, &corev1.SecretList{}},
		},
	}
}

// kind is that of an object with the key.
func (c *Clients) kind(key objectKey) *kind {
	if i := slices.IndexFunc(c.files, func(k *kind) bool { return k.name == key.kind }); i >= 0 {
		return c.files[i]
	}
	return c.outputs
}

// kind is one stored kind.
type kind struct {
	name, resource, namespace string
	client                    rest.Interface
	// object and objects are empty ones.
	object, objects runtime.Object
}

func (k *kind) do(ctx context.Context, request *rest.Request) rest.Result {
	return request.UseProtobufAsDefaultIfPreferred(k.name == v1alpha1.KindSecret).Namespace(k.namespace).Resource(k.resource).Do(ctx)
}

// call makes a request that is answered with the object.
func (k *kind) call(ctx context.Context, request *rest.Request) (*child, error) {
	object := k.object.DeepCopyObject()
	if err := k.do(ctx, request).Into(object); err != nil {
		return nil, err
	}
	return k.child(object), nil
}

func (k *kind) list(ctx context.Context, selector string) (found []*child, err error) {
	list, options := k.objects.DeepCopyObject(), metav1.ListOptions{LabelSelector: selector}
	if err := k.do(ctx, k.client.Get().VersionedParams(&options, scheme.ParameterCodec)).Into(list); err != nil {
		return nil, err
	}
	err = meta.EachListItem(list, func(object runtime.Object) error {
		found = append(found, k.child(object))
		return nil
	})
	return found, err
}

func (k *kind) get(ctx context.Context, name string) (*child, error) {
	return k.call(ctx, k.client.Get().Name(name))
}

func (k *kind) create(ctx context.Context, object metav1.Object) (*child, error) {
	return k.call(ctx, k.client.Post().Body(object))
}

// updateStatus writes the status of an object as it was read and changed.
func (k *kind) updateStatus(ctx context.Context, object metav1.Object) (*child, error) {
	return k.call(ctx, k.client.Put().Name(object.GetName()).SubResource("status").Body(object))
}

// child is one stored object as it was read, whatever its kind.
type child struct {
	metav1.Object
	kind *kind
	// stored is the file that the object stores; an output has none.
	stored *checkpoint.StoredChild
	// entries are the per-pod entries; a Secret has none.
	entries *[]v1alpha1.PodDeploymentStatus
}

func (k *kind) child(object runtime.Object) *child {
	c := &child{Object: object.(metav1.Object), kind: k}
	switch o := object.(type) {
	case *v1alpha1.HAProxyCfg:
		c.entries = &o.Status.DeployedToPods
	case *v1alpha1.HAProxyMapFile:
		c.stored, c.entries = record.MapFile(o), &o.Status.DeployedToPods
	case *v1alpha1.HAProxyGeneralFile:
		c.stored, c.entries = record.GeneralFile(o), &o.Status.DeployedToPods
	case *v1alpha1.HAProxyCRTListFile:
		c.stored, c.entries = record.CRTListFile(o), &o.Status.DeployedToPods
	case *corev1.Secret:
		c.stored = record.Secret(o)
	}
	return c
}

func (c *child) key() objectKey { return objectKey{kind: c.kind.name, name: c.GetName()} }

func (c *child) claim() string { return c.GetAnnotations()[v1alpha1.AnnotationAuxiliaryClaim] }

// output is what an object of that kind is.
func (c *child) output() *v1alpha1.HAProxyCfg { return c.Object.(*v1alpha1.HAProxyCfg) }

// update writes want over an object, and leaves the metadata that others put there.
func (c *child) update(ctx context.Context, want metav1.Object) (*child, error) {
	changed := want.(runtime.Object).DeepCopyObject().(metav1.Object)
	changed.SetUID(c.GetUID())
	changed.SetResourceVersion(c.GetResourceVersion())
	changed.SetFinalizers(c.GetFinalizers())
	changed.SetLabels(labels.Merge(c.GetLabels(), want.GetLabels()))
	changed.SetAnnotations(labels.Merge(c.GetAnnotations(), want.GetAnnotations()))
	return c.kind.call(ctx, c.kind.client.Put().Name(c.GetName()).Body(changed))
}

func (c *child) setEntries(ctx context.Context, entries []v1alpha1.PodDeploymentStatus) (*child, error) {
	changed := c.kind.child(c.Object.(runtime.Object).DeepCopyObject())
	*changed.entries = entries
	return c.kind.updateStatus(ctx, changed.Object)
}

func (c *child) apply(ctx context.Context, patch []byte, manager string) (*child, error) {
	return c.kind.call(ctx, c.kind.client.Patch(types.ApplyPatchType).Name(c.GetName()).SubResource("status").
		Param("fieldManager", manager).Param("force", "true").Body(patch))
}

// delete hits nothing but what was judged.
func (c *child) delete(ctx context.Context) error {
	options := metav1.DeleteOptions{
		Preconditions:     &metav1.Preconditions{UID: new(c.GetUID()), ResourceVersion: new(c.GetResourceVersion())},
		PropagationPolicy: new(metav1.DeletePropagationBackground),
	}
	return c.kind.do(ctx, c.kind.client.Delete().Name(c.GetName()).Body(&options)).Error()
}
