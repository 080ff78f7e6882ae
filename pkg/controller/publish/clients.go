package publish

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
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
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/utils/lru"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/generated/clientset/versioned/scheme"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Clients holds the API clients for the kinds that a Publisher writes, scoped to the template's
// namespace. Its copies share the objects that were read and the last verification.
type Clients struct {
	*verifier
	// Strict reports whether every list must read the content of all Secrets. It is false by default.
	Strict func() bool
	// Pinned reports whether the cached template pins a checkpoint, which every promotion outside strict mode then
	// keeps. It is false by default, and must not block.
	Pinned func(checkpoint.Pointer) bool

	outputs *kindClient
	// decoded maps the bodies of recent responses to their HAProxyCfg.
	decoded *lru.Cache
	// files has one client per kind of file, in the order in which the kinds are listed and
	// written.
	files []*kindClient
}

// NewClients returns the Clients for a namespace.
func NewClients(haptic versioned.Interface, core kubernetes.Interface, namespace string) Clients {
	client := haptic.HapticV1alpha1().RESTClient()
	secrets := core.CoreV1().RESTClient()
	return Clients{
		verifier: &verifier{},
		decoded:  lru.New(2), // The ordinary output and the newest checkpoint.
		Strict:   func() bool { return false },
		Pinned:   func(checkpoint.Pointer) bool { return false },
		outputs:  &kindClient{v1alpha1.KindCfg, "haproxycfgs", namespace, client, &v1alpha1.HAProxyCfg{}, &v1alpha1.HAProxyCfgList{}, nil},
		files: []*kindClient{
			{v1alpha1.KindMapFile, "haproxymapfiles", namespace, client, &v1alpha1.HAProxyMapFile{}, &v1alpha1.HAProxyMapFileList{}, nil},
			{v1alpha1.KindGeneralFile, "haproxygeneralfiles", namespace, client, &v1alpha1.HAProxyGeneralFile{}, &v1alpha1.HAProxyGeneralFileList{}, nil},
			{v1alpha1.KindCRTListFile, "haproxycrtlistfiles", namespace, client, &v1alpha1.HAProxyCRTListFile{}, &v1alpha1.HAProxyCRTListFileList{}, nil},
			{v1alpha1.KindSecret, "secrets", namespace, secrets, &corev1.Secret{}, &corev1.SecretList{}, &secretCache{byName: map[string]*storedObject{}}},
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

// GetOutput reads a HAProxyCfg from the API server, and decodes it unless the response is the same as before. It
// returns nil if the object does not exist.
func (c *Clients) GetOutput(ctx context.Context, name string) (*v1alpha1.HAProxyCfg, error) {
	result := c.outputs.do(ctx, c.outputs.client.Get().Name(name))
	raw, err := result.Raw()
	body := string(raw)
	if known, ok := c.decoded.Get(body); ok && err == nil {
		return known.(*v1alpha1.HAProxyCfg).DeepCopy(), nil
	}
	cfg := &v1alpha1.HAProxyCfg{}
	err = c.outputs.decode(result, cfg)
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read output %s: %w", name, err)
	}
	c.decoded.Add(body, cfg)
	return cfg.DeepCopy(), nil
}

// listFiles lists file objects from the API server, with concurrent requests for the kinds. Checkpoint files that
// HAPTIC 0.5 wrote have no label in common, so checkpoints use an empty selector, which lists every file in the namespace.
func (c *Clients) listFiles(ctx context.Context, selector string) ([]*storedObject, error) {
	lists := make([][]*storedObject, len(c.files))
	var group errgroup.Group
	for i, k := range c.files {
		group.Go(func() (err error) {
			if k.cache != nil {
				// Every Secret that stores a file has the type label.
				lists[i], err = k.cache.list(ctx, k, cmp.Or(selector, v1alpha1.LabelType), c.Strict())
			} else {
				lists[i], err = k.list(ctx, selector)
			}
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

// ListChildren returns all files in the namespace as they are stored now. They must not be modified.
func (c *Clients) ListChildren(ctx context.Context) ([]*checkpoint.StoredChild, error) {
	found, err := c.listFiles(ctx, "")
	return filesOf(found), err
}

func filesOf(objects []*storedObject) []*checkpoint.StoredChild {
	files := make([]*checkpoint.StoredChild, len(objects))
	for i, c := range objects {
		files[i] = c.file
	}
	return files
}

// kindClient reads and writes the objects of one kind.
type kindClient struct {
	name, resource, namespace string
	client                    rest.Interface
	// emptyObject and emptyList are copied to decode responses.
	emptyObject, emptyList runtime.Object
	// cache is nil except for Secrets.
	cache *secretCache
}

func (k *kindClient) do(ctx context.Context, request *rest.Request) rest.Result {
	return request.UseProtobufAsDefaultIfPreferred(k.name == v1alpha1.KindSecret).Namespace(k.namespace).Resource(k.resource).Do(ctx)
}

// doObject sends a request and decodes the object in the response.
func (k *kindClient) doObject(ctx context.Context, request *rest.Request) (*storedObject, error) {
	object := k.emptyObject.DeepCopyObject()
	if err := k.decode(k.do(ctx, request), object); err != nil {
		return nil, err
	}
	return k.wrap(object), nil
}

// pageSize limits the objects in one response, and with them the memory for decoding it.
const pageSize = 500

func (k *kindClient) list(ctx context.Context, selector string) (found []*storedObject, err error) {
	options := metav1.ListOptions{LabelSelector: selector, Limit: pageSize}
	for {
		list := k.emptyList.DeepCopyObject()
		if err := k.decode(k.do(ctx, k.client.Get().VersionedParams(&options, scheme.ParameterCodec)), list); err != nil {
			return nil, err
		}
		err = meta.EachListItem(list, func(object runtime.Object) error {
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
	// text makes the Secrets of the ordinary output and of the checkpoints share one copy of file.Text.
	text unique.Handle[string]
}

// wrap converts a response of the API server. It reduces a Secret to its metadata and its file, and caches it.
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
		k.cache.add(c)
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
