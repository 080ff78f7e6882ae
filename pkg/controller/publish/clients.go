package publish

import (
	"context"
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metadatascheme "k8s.io/apimachinery/pkg/apis/meta/internalversion/scheme"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/generated/clientset/versioned/scheme"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Clients holds the API clients for the kinds that a Publisher writes, scoped to the template's
// namespace.
type Clients struct {
	outputs *kindClient
	// files has one client per kind of file, in the order in which the kinds are listed and
	// written.
	files []*kindClient
}

// NewClients returns the Clients for a namespace.
func NewClients(haptic versioned.Interface, core kubernetes.Interface, namespace string) Clients {
	client := haptic.HapticV1alpha1().RESTClient()
	secrets := core.CoreV1().RESTClient()
	return Clients{
		outputs: &kindClient{v1alpha1.KindCfg, "haproxycfgs", namespace, client, &v1alpha1.HAProxyCfg{}, &v1alpha1.HAProxyCfgList{}},
		files: []*kindClient{
			{v1alpha1.KindMapFile, "haproxymapfiles", namespace, client, &v1alpha1.HAProxyMapFile{}, &v1alpha1.HAProxyMapFileList{}},
			{v1alpha1.KindGeneralFile, "haproxygeneralfiles", namespace, client, &v1alpha1.HAProxyGeneralFile{}, &v1alpha1.HAProxyGeneralFileList{}},
			{v1alpha1.KindCRTListFile, "haproxycrtlistfiles", namespace, client, &v1alpha1.HAProxyCRTListFile{}, &v1alpha1.HAProxyCRTListFileList{}},
			{v1alpha1.KindSecret, "secrets", namespace, secrets, &corev1.Secret{}, &corev1.SecretList{}},
		},
	}
}

// forKey returns the client for the kind in key.
func (c *Clients) forKey(key objectKey) *kindClient {
	if i := slices.IndexFunc(c.files, func(k *kindClient) bool { return k.name == key.kind }); i >= 0 {
		return c.files[i]
	}
	return c.outputs
}

// kindClient reads and writes the objects of one kind.
type kindClient struct {
	name, resource, namespace string
	client                    rest.Interface
	// emptyObject and emptyList are copied to decode responses.
	emptyObject, emptyList runtime.Object
}

func (k *kindClient) do(ctx context.Context, request *rest.Request) rest.Result {
	return request.UseProtobufAsDefaultIfPreferred(k.name == v1alpha1.KindSecret).Namespace(k.namespace).Resource(k.resource).Do(ctx)
}

// doObject sends a request and decodes the object in the response.
func (k *kindClient) doObject(ctx context.Context, request *rest.Request) (*storedObject, error) {
	object := k.emptyObject.DeepCopyObject()
	if err := k.do(ctx, request).Into(object); err != nil {
		return nil, err
	}
	return k.wrap(object), nil
}

func (k *kindClient) list(ctx context.Context, selector string) (found []*storedObject, err error) {
	list := k.emptyList.DeepCopyObject()
	options := metav1.ListOptions{LabelSelector: selector}
	if err := k.do(ctx, k.client.Get().VersionedParams(&options, scheme.ParameterCodec)).Into(list); err != nil {
		return nil, err
	}
	err = meta.EachListItem(list, func(object runtime.Object) error {
		found = append(found, k.wrap(object))
		return nil
	})
	return found, err
}

// metadataMediaTypes asks the API server to return only the metadata of listed objects.
const metadataMediaTypes = "application/vnd.kubernetes.protobuf;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1," +
	"application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"

// listMetadata is like list but returns only the metadata of the objects.
func (k *kindClient) listMetadata(ctx context.Context, selector string) ([]metav1.PartialObjectMetadata, error) {
	result := k.client.Get().Namespace(k.namespace).Resource(k.resource).SetHeader("Accept", metadataMediaTypes).
		VersionedParams(&metav1.ListOptions{LabelSelector: selector}, scheme.ParameterCodec).Do(ctx)
	if err := result.Error(); err != nil {
		return nil, err
	}
	raw, _ := result.Raw() // It returns the error that was checked above.
	var list metav1.PartialObjectMetadataList
	if err := runtime.DecodeInto(metadatascheme.Codecs.UniversalDeserializer(), raw, &list); err != nil {
		// Do not wrap err. If the server returned whole Secrets, the decoding error could quote their content.
		return nil, errors.New("the response is not a PartialObjectMetadataList")
	}
	return list.Items, nil
}

func (k *kindClient) get(ctx context.Context, name string) (*storedObject, error) {
	return k.doObject(ctx, k.client.Get().Name(name))
}

func (k *kindClient) create(ctx context.Context, object metav1.Object) (*storedObject, error) {
	return k.doObject(ctx, k.client.Post().Body(object))
}

// updateStatus updates the status subresource, with the object's resourceVersion as precondition.
func (k *kindClient) updateStatus(ctx context.Context, object metav1.Object) (*storedObject, error) {
	return k.doObject(ctx, k.client.Put().Name(object.GetName()).SubResource("status").Body(object))
}

// storedObject is an object of any supported kind, as the API server returned it.
type storedObject struct {
	metav1.Object
	kind *kindClient
	// file is the file that the object stores. It is nil for a HAProxyCfg.
	file *checkpoint.StoredChild
	// entries points to the object's status.deployedToPods. It is nil for a Secret.
	entries *[]v1alpha1.PodDeploymentStatus
}

func (k *kindClient) wrap(object runtime.Object) *storedObject {
	c := &storedObject{Object: object.(metav1.Object), kind: k}
	switch o := object.(type) {
	case *v1alpha1.HAProxyCfg:
		c.entries = &o.Status.DeployedToPods
	case *v1alpha1.HAProxyMapFile:
		c.file = convert.MapFile(o)
		c.entries = &o.Status.DeployedToPods
	case *v1alpha1.HAProxyGeneralFile:
		c.file = convert.GeneralFile(o)
		c.entries = &o.Status.DeployedToPods
	case *v1alpha1.HAProxyCRTListFile:
		c.file = convert.CRTListFile(o)
		c.entries = &o.Status.DeployedToPods
	case *corev1.Secret:
		c.file = convert.Secret(o)
	}
	return c
}

func (c *storedObject) key() objectKey { return objectKey{kind: c.kind.name, name: c.GetName()} }

// isUnread reports whether c is a placeholder for an object that could not be read.
func (c *storedObject) isUnread() bool { return c.GetResourceVersion() == "" }

func (c *storedObject) claim() string { return c.GetAnnotations()[v1alpha1.AnnotationAuxiliaryClaim] }

// haproxyCfg returns the typed object. It panics for any other kind.
func (c *storedObject) haproxyCfg() *v1alpha1.HAProxyCfg { return c.Object.(*v1alpha1.HAProxyCfg) }

// update replaces the object with want. It preserves finalizers, and the labels and annotations
// that other clients added.
func (c *storedObject) update(ctx context.Context, want metav1.Object) (*storedObject, error) {
	changed := want.(runtime.Object).DeepCopyObject().(metav1.Object)
	changed.SetUID(c.GetUID())
	changed.SetResourceVersion(c.GetResourceVersion())
	changed.SetFinalizers(c.GetFinalizers())
	changed.SetLabels(labels.Merge(c.GetLabels(), want.GetLabels()))
	changed.SetAnnotations(labels.Merge(c.GetAnnotations(), want.GetAnnotations()))
	return c.kind.doObject(ctx, c.kind.client.Put().Name(c.GetName()).Body(changed))
}

func (c *storedObject) setEntries(ctx context.Context, entries []v1alpha1.PodDeploymentStatus) (*storedObject, error) {
	changed := c.kind.wrap(c.Object.(runtime.Object).DeepCopyObject())
	*changed.entries = entries
	return c.kind.updateStatus(ctx, changed.Object)
}

func (c *storedObject) apply(ctx context.Context, patch []byte, manager string) (*storedObject, error) {
	return c.kind.doObject(ctx, c.kind.client.Patch(types.ApplyPatchType).Name(c.GetName()).SubResource("status").
		Param("fieldManager", manager).Param("force", "true").Body(patch))
}

// delete deletes the object only if its UID and resourceVersion are unchanged.
func (c *storedObject) delete(ctx context.Context) error {
	options := metav1.DeleteOptions{
		Preconditions:     &metav1.Preconditions{UID: new(c.GetUID()), ResourceVersion: new(c.GetResourceVersion())},
		PropagationPolicy: new(metav1.DeletePropagationBackground),
	}
	return c.kind.do(ctx, c.kind.client.Delete().Name(c.GetName()).Body(&options)).Error()
}
