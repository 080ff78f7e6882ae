package publish

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"
	"unique"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metadatascheme "k8s.io/apimachinery/pkg/apis/meta/internalversion/scheme"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/generated/clientset/versioned/scheme"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/internal/util/kubejson"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Clients holds the API clients for the kinds that a Publisher writes, scoped to the template's
// namespace. Its copies share the objects that were read and the last verification.
type Clients struct {
	*verifier
	// Mode returns the mode of the newest template, which can change during a term. NewClients selects the default mode.
	Mode func() fleetmode.Mode
	// Pinned reports whether the cached template pins a checkpoint, which every promotion outside strict mode then
	// keeps. It is false by default, and must not block.
	Pinned func(checkpoint.Pointer) bool

	outputs *kindClient
	// files has one client per kind of file, in the order in which the kinds are listed and
	// written.
	files []*kindClient
}

// NewClients returns the Clients for a namespace.
func NewClients(haptic versioned.Interface, core kubernetes.Interface, namespace string) Clients {
	written := new(atomic.Int64)
	custom := func(kind, resource string, object, list runtime.Object, maxAge time.Duration) *kindClient {
		return &kindClient{
			name: kind, resource: resource, namespace: namespace, client: haptic.HapticV1alpha1().RESTClient(), written: written,
			emptyObject: object, emptyList: list, cache: newObjectCache(maxAge),
		}
	}
	secrets := &kindClient{
		name: v1alpha1.KindSecret, resource: "secrets", namespace: namespace, client: core.CoreV1().RESTClient(), written: written,
		emptyObject: &corev1.Secret{}, emptyList: &corev1.SecretList{}, cache: newObjectCache(0),
	}

	return Clients{
		verifier: &verifier{},
		Mode:     func() fleetmode.Mode { return fleetmode.Default },
		Pinned:   func(checkpoint.Pointer) bool { return false },
		outputs:  custom(v1alpha1.KindCfg, "haproxycfgs", &v1alpha1.HAProxyCfg{}, &v1alpha1.HAProxyCfgList{}, 0),
		files: []*kindClient{
			custom(v1alpha1.KindMapFile, "haproxymapfiles", &v1alpha1.HAProxyMapFile{}, &v1alpha1.HAProxyMapFileList{}, customFileMaxAge),
			custom(v1alpha1.KindGeneralFile, "haproxygeneralfiles",
				&v1alpha1.HAProxyGeneralFile{}, &v1alpha1.HAProxyGeneralFileList{}, customFileMaxAge),
			custom(v1alpha1.KindCRTListFile, "haproxycrtlistfiles",
				&v1alpha1.HAProxyCRTListFile{}, &v1alpha1.HAProxyCRTListFileList{}, customFileMaxAge),
			secrets,
		},
	}
}

// writtenBytes returns the total size of the objects that were created or updated, as the API server returned them.
func (c *Clients) writtenBytes() int64 { return c.outputs.written.Load() }

// forKey returns the client for the kind in key.
func (c *Clients) forKey(key objectKey) *kindClient {
	if i := slices.IndexFunc(c.files, func(k *kindClient) bool { return k.name == key.kind }); i >= 0 {
		return c.files[i]
	}
	return c.outputs
}

// GetOutput reads a HAProxyCfg from the API server. It returns nil if the object does not exist.
func (c *Clients) GetOutput(ctx context.Context, name string) (*v1alpha1.HAProxyCfg, error) {
	cfg := &v1alpha1.HAProxyCfg{}
	err := c.outputs.decode(c.outputs.do(ctx, c.outputs.client.Get().Name(name)), cfg)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read HAProxyCfg %s: %w", name, err)
	}
	return cfg, nil
}

// listFiles lists file objects from the API server, with concurrent requests for the kinds. Checkpoint files that
// HAPTIC 0.5 wrote have no label in common, so checkpoints use an empty selector, which lists every file in the namespace.
// Objects that are not in needed may be returned without their content. A nil map means that all are needed.
func (c *Clients) listFiles(ctx context.Context, selector string, needed sets.Set[objectKey]) ([]*storedObject, error) {
	lists := make([][]*storedObject, len(c.files))
	var group errgroup.Group
	for i, k := range c.files {
		group.Go(func() (err error) {
			selector := selector
			if k.name == v1alpha1.KindSecret {
				selector = cmp.Or(selector, v1alpha1.LabelType) // Every Secret that stores a file has the type label.
			}

			lists[i], err = k.listCached(ctx, selector, needed, c.Mode())
			if err != nil {
				return fmt.Errorf("list %s objects: %w", k.name, err)
			}
			return nil
		})
	}

	if err := group.Wait(); err != nil {
		return nil, err
	}
	return slices.Concat(lists...), nil
}

// ListChildren returns at least the files that the checkpoints reference. They must not be modified.
func (c *Clients) ListChildren(ctx context.Context, checkpoints ...*v1alpha1.HAProxyCfg) ([]*checkpoint.StoredChild, error) {
	needed := sets.New[objectKey]()
	for _, cfg := range checkpoints {
		maps.Copy(needed, referencedObjects(cfg))
	}
	found, err := c.listFiles(ctx, "", needed)
	return filesOf(found), err
}

func filesOf(objects []*storedObject) (files []*checkpoint.StoredChild) {
	for _, c := range objects {
		if c.file != nil {
			files = append(files, c.file)
		}
	}
	return files
}

// kindClient reads and writes the objects of one kind.
type kindClient struct {
	name, resource, namespace string
	client                    rest.Interface
	// emptyObject and emptyList are copied to decode responses.
	emptyObject, emptyList runtime.Object
	cache                  *objectCache
	// written is shared by the clients of all kinds.
	written *atomic.Int64
}

func (k *kindClient) do(ctx context.Context, request *rest.Request) rest.Result {
	return request.UseProtobufAsDefaultIfPreferred(k.name == v1alpha1.KindSecret).Namespace(k.namespace).Resource(k.resource).Do(ctx)
}

// write sends a request that stores an object, and counts the size of that object.
func (k *kindClient) write(ctx context.Context, request *rest.Request) (*storedObject, error) {
	result := k.do(ctx, request)
	if raw, err := result.Raw(); err == nil {
		k.written.Add(int64(len(raw)))
	}
	return k.decodeObject(result)
}

func (k *kindClient) decode(result rest.Result, into runtime.Object) error {
	if k.name == v1alpha1.KindSecret {
		return result.Into(into) // Secrets arrive as protobuf.
	}
	return kubejson.DecodeResult(result, into)
}

func (k *kindClient) decodeObject(result rest.Result) (*storedObject, error) {
	object := k.emptyObject.DeepCopyObject()
	if err := k.decode(result, object); err != nil {
		return nil, err
	}
	return k.wrap(object), nil
}

// pageSize limits the objects in one response, and with them the memory for decoding it.
const pageSize = 500

func (k *kindClient) list(ctx context.Context, options metav1.ListOptions) (found []*storedObject, err error) {
	options.Limit = pageSize
	for {
		list := k.emptyList.DeepCopyObject()
		if err := k.decode(k.do(ctx, k.client.Get().VersionedParams(&options, scheme.ParameterCodec)), list); err != nil {
			return nil, err
		}

		// Copy the items, so that a cached one does not keep the whole list in memory.
		err = meta.EachListItemWithAlloc(list, func(object runtime.Object) error {
			found = append(found, k.wrap(object))
			return nil
		})
		options.Continue = list.(metav1.ListInterface).GetContinue()
		if err != nil || options.Continue == "" {
			return found, err
		}
	}
}

// metadataMediaTypes asks the API server to return only the metadata of listed objects.
const metadataMediaTypes = "application/vnd.kubernetes.protobuf;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1," +
	"application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"

// listMetadata calls visit with the metadata of each selected object.
func (k *kindClient) listMetadata(ctx context.Context, selector string, visit func(*metav1.PartialObjectMetadata)) error {
	options := metav1.ListOptions{LabelSelector: selector, Limit: pageSize}
	for {
		result := k.client.Get().Namespace(k.namespace).Resource(k.resource).SetHeader("Accept", metadataMediaTypes).
			VersionedParams(&options, scheme.ParameterCodec).Do(ctx)
		if err := result.Error(); err != nil {
			return err
		}

		raw, _ := result.Raw() // It returns the error that was checked above.
		var list metav1.PartialObjectMetadataList
		if runtime.DecodeInto(metadatascheme.Codecs.UniversalDeserializer(), raw, &list) != nil {
			// Omit the cause. If the server returned whole Secrets, the decoding error could quote their content.
			return errors.New("the response is not a PartialObjectMetadataList")
		}

		for i := range list.Items {
			visit(&list.Items[i])
		}

		if list.Continue == "" {
			return nil
		}

		options.Continue = list.Continue
	}
}

func (k *kindClient) get(ctx context.Context, name string) (*storedObject, error) {
	return k.decodeObject(k.do(ctx, k.client.Get().Name(name)))
}

func (k *kindClient) create(ctx context.Context, object metav1.Object) (*storedObject, error) {
	return k.write(ctx, k.client.Post().Body(object))
}

// updateStatus updates the status subresource, with the object's resourceVersion as precondition.
func (k *kindClient) updateStatus(ctx context.Context, object metav1.Object) (*storedObject, error) {
	return k.write(ctx, k.client.Put().Name(object.GetName()).SubResource("status").Body(object))
}

// storedObject is an object of any supported kind, as the API server returned it.
type storedObject struct {
	metav1.Object
	kind *kindClient
	// file is the file that the object stores. It is nil for a HAProxyCfg, and if only metadata was read.
	file *checkpoint.StoredChild
	// entries points to the object's status.deployedToPods. It is nil for a Secret.
	entries *[]v1alpha1.PodDeploymentStatus
	// text makes the Secrets of the ordinary output and of the checkpoints share one copy of file.Text.
	text unique.Handle[string]
}

// wrap converts a response of the API server, and caches it. It reduces a Secret to its metadata and its file.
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
		c.text = unique.Make(c.file.Text)
		c.file.Text = c.text.Value()
		for i := range o.ManagedFields {
			o.ManagedFields[i].FieldsV1 = nil // lastWriterSuffix needs only the manager and the time.
		}

		c.Object = new(o.ObjectMeta)
	}

	k.cache.add(*c)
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
	return c.kind.write(ctx, c.kind.client.Put().Name(c.GetName()).Body(changed))
}

// setEntries replaces the object's status.deployedToPods.
func (c *storedObject) setEntries(ctx context.Context, entries []v1alpha1.PodDeploymentStatus) (*storedObject, error) {
	changed := c.kind.wrap(c.Object.(runtime.Object).DeepCopyObject())
	*changed.entries = entries
	return c.kind.updateStatus(ctx, changed.Object)
}

// apply patches the object's status with a forced server-side apply.
func (c *storedObject) apply(ctx context.Context, patch []byte, manager string) (*storedObject, error) {
	return c.kind.write(ctx, c.kind.client.Patch(types.ApplyPatchType).Name(c.GetName()).SubResource("status").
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
