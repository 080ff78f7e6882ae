package source

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/pager"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/util/apiversions"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// pageSize limits one list response to about 150 MiB, at 1.5 MiB per object.
	pageSize = 100
	// inputPageSize is for Services, Ingresses and the like. It is the default of kubectl.
	inputPageSize = 500
	// viewPageSize is larger, because views are small and numerous.
	viewPageSize = 2000
)

// ResourceOf returns the resource for a kind, or nil if this package does not read the kind.
func ResourceOf(kind string) *inventory.Resource {
	i := slices.IndexFunc(inventory.Resources, func(r inventory.Resource) bool { return r.Kind == kind })
	if i < 0 {
		return nil
	}
	return &inventory.Resources[i]
}

// Cluster reads stored objects and views from a live cluster.
//
// A command calls one query, which returns a Report. The main queries differ in the source that they prefer:
//   - Verify and Progress read only the stored objects.
//   - List, Intents, Fleets and Served ask the aggregated API, and fall back to the stored objects.
//   - Contents reads the stored objects, and falls back to the aggregated API.
type Cluster struct {
	// NamespaceFromKubeconfig is true if the user passed neither -n nor -A.
	NamespaceFromKubeconfig bool
	// Namespace is empty for all namespaces.
	Namespace string
	// Kubectl formats the commands that are suggested for this cluster.
	Kubectl display.Kubectl

	client rest.Interface
	// skipped are the kinds that are treated as forbidden without a request.
	skipped []string
	// focus is nil if all checkpoints are verified.
	focus *focus
	// hidesWarnings keeps the Warning headers of lists from being printed.
	hidesWarnings bool
	// now is the API server's time at its most recent response. Lease expiry is evaluated against
	// it, because the local clock may be skewed.
	now atomic.Pointer[time.Time]
	// partialListWarning is the aggregated API's warning that a list omits namespaces or objects that it does not serve or cannot read.
	// It is nil if there was no such warning.
	partialListWarning atomic.Pointer[string]
	// verifying is set when the aggregated API warns that its initial verification is unfinished.
	verifying atomic.Bool
}

// dateRecorder is an http.RoundTripper that tracks the API server's clock.
type dateRecorder struct {
	*Cluster
	next http.RoundTripper
}

// RoundTrip sends the request and records the Date header of the response.
func (c dateRecorder) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := c.next.RoundTrip(request)
	if err == nil {
		if now, err := http.ParseTime(response.Header.Get("Date")); err == nil {
			c.now.Store(&now)
		}
	}
	return response, err
}

// NewCluster returns a Cluster that reads the given namespace, or all namespaces if it is empty.
func NewCluster(config *rest.Config, namespace string) (*Cluster, error) {
	config = rest.CopyConfig(config)
	config.NegotiatedSerializer = scheme.Codecs.WithoutConversion()
	config.QPS = -1 // few requests run at once, and kube-apiserver limits its clients itself
	c := &Cluster{Namespace: namespace}
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return dateRecorder{c, next} })
	client, err := rest.UnversionedRESTClientFor(config)
	if err != nil {
		return nil, fmt.Errorf("creating REST client: %w", err)
	}

	c.client = client
	return c, nil
}

// serverTime returns the time of the API server's most recent response, or zero if it is unknown.
func (c *Cluster) serverTime() time.Time { return ptr.Deref(c.now.Load(), time.Time{}) }

// Verify reads the stored objects from the cluster and verifies them. The report has a note for
// each kind that the user has no permission to read.
func (c *Cluster) Verify(ctx context.Context) (*Report, error) {
	return c.verifyWithRetry(ctx, func(r *Report) bool { return r.Result() != ResultDamaged })
}

// VerifyWithoutSecrets is like Verify for one namespace, but requests no Secrets, pods or events even if the user may.
func (c *Cluster) VerifyWithoutSecrets(ctx context.Context, namespace string) (*Report, error) {
	scope := &Cluster{
		client:    c.client,
		Namespace: namespace,
		Kubectl:   c.Kubectl,
		focus:     c.focus,
		skipped:   []string{v1alpha1.KindSecret, inventory.KindPod, inventory.KindEvent},
	}
	scope.now.Store(c.now.Load()) // the client records the time only in c, and without it no Lease expires
	return scope.Verify(ctx)
}

// Pointers reads the ordinary output of a template into the input, and returns its pointers.
func (c *Cluster) Pointers(ctx context.Context, in *Input, template string) ([]checkpoint.Pointer, error) {
	ordinary, err := c.readOutput(ctx, in, checkpoint.OrdinaryName(template))
	if err != nil {
		return nil, err
	}
	pointers, _ := convert.PointersAndPods(ordinary)
	return pointers, nil
}

// readOutput adds one HAProxyCfg to the input.
func (c *Cluster) readOutput(ctx context.Context, in *Input, name string) (*v1alpha1.HAProxyCfg, error) {
	resource := ResourceOf(v1alpha1.KindCfg)
	raw, err := c.GetRaw(ctx, resource.GroupVersion(), c.Namespace, resource.Resource, name)
	if err != nil {
		return nil, fmt.Errorf("reading %s %s: %w", resource.Resource, name, err)
	}

	object, err := decodeObject(raw, resource, "the cluster")
	if err != nil {
		return nil, err
	}

	in.objects[ObjectKey{resource.Kind, c.Namespace, name}] = &inputObject{object: object, raw: raw}
	return object.(*v1alpha1.HAProxyCfg), nil
}

// VerifySelected adds some checkpoints to the input of Progress and Pointers, and verifies only those. The report's
// notices and intents count all other checkpoints and files as missing.
func (c *Cluster) VerifySelected(ctx context.Context, in *Input, selected []checkpoint.Pointer) (*Report, error) {
	// A list of Secrets saves a request for each pack. The other files are few, and differ between checkpoints.
	secrets := NewInput(true)
	err := c.readAll(ctx, secrets, ResourceOf(v1alpha1.KindSecret))
	if err != nil && !apierrors.IsForbidden(err) {
		return nil, fmt.Errorf("listing secrets: %w", err)
	}

	for _, pointer := range selected {
		cfg, err := c.readOutput(ctx, in, pointer.Name)
		if err != nil {
			return nil, err
		}

		for _, id := range ReferencesOf(cfg) {
			if secret := secrets.objects[id]; secret != nil {
				in.objects[id] = secret
			}
		}
	}

	if err := c.readReferenced(ctx, in); err != nil {
		return nil, err
	}
	return Verify(in)
}

// verifyWithRetry reads and verifies the stored objects, and retries once if the report is not
// acceptable. The lists are not a consistent snapshot: the controller may have published or
// garbage collected a checkpoint between two of them.
func (c *Cluster) verifyWithRetry(ctx context.Context, acceptable func(*Report) bool) (*Report, error) {
	var report *Report
	for _, f := range []*focus{c.focus, nil} {
		in, err := c.read(ctx, f)
		if err != nil {
			return nil, err
		}
		if report, err = Verify(in); err != nil {
			return nil, err
		}
		if acceptable(report) {
			break
		}
	}

	report.noteUnreadable(storedOmissions)
	return report, nil
}

// Progress reads only the templates, Leases and pods, so it can be polled. The intents of its report say nothing valid
// about checkpoints or recovery.
func (c *Cluster) Progress(ctx context.Context) (*Report, error) {
	in := NewInput(true)
	for _, kind := range []string{v1alpha1.KindTemplateConfig, inventory.KindLease, inventory.KindPod} {
		err := c.readAll(ctx, in, ResourceOf(kind))
		switch {
		case apierrors.IsForbidden(err) && kind == inventory.KindPod:
			in.forbiddenKinds[kind] = true
		case apierrors.IsForbidden(err):
			return nil, fmt.Errorf("listing %s (requires the retained-auditor role): %w", ResourceOf(kind).Resource, err)
		case err != nil:
			return nil, fmt.Errorf("listing %s: %w", ResourceOf(kind).Resource, err)
		}
	}

	in.now = c.serverTime()
	return Verify(in)
}

// PatchTemplate builds a request for a JSON merge patch of a template. It is the plugin's only write.
func (c *Cluster) PatchTemplate(name string, patch []byte) *rest.Request {
	return c.client.Patch(types.MergePatchType).AbsPath("/apis/" + v1alpha1.SchemeGroupVersion.String()).
		Namespace(c.Namespace).Resource(ResourceOf(v1alpha1.KindTemplateConfig).Resource).Name(name).Body(patch)
}

// DryRunIngress sends an Ingress through the cluster's admission, and stores nothing. It hides the response's warnings.
func (c *Cluster) DryRunIngress(ctx context.Context, namespace, fieldManager string, ingress []byte) error {
	request := c.client.Post().AbsPath("/apis/networking.k8s.io/v1").Namespace(namespace).Resource("ingresses").Body(ingress)
	request = request.Param("dryRun", metav1.DryRunAll).Param("fieldManager", fieldManager).SetHeader("Content-Type", "application/json")
	return request.WarningHandlerWithContext(rest.NoWarnings{}).Do(ctx).Error()
}

// VisibleFleets returns the templates of all namespaces, for a user who may have selected the wrong one. It returns nil
// if the user can list neither them nor their views.
func (c *Cluster) VisibleFleets(ctx context.Context) (found []types.NamespacedName) {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()

	everywhere := &Cluster{client: c.client, hidesWarnings: true}
	options := metav1.ListOptions{Limit: pageSize}
	items, err := everywhere.list(ctx, v1alpha1.SchemeGroupVersion, ResourceOf(v1alpha1.KindTemplateConfig).Resource, options)
	if apierrors.IsForbidden(err) {
		items, _ = everywhere.list(ctx, views.SchemeGroupVersion, IntentViews, options)
	}

	for _, item := range items {
		var fleet metav1.PartialObjectMetadata
		if json.Unmarshal(item, &fleet) != nil {
			return nil
		}

		found = append(found, types.NamespacedName{Namespace: fleet.Namespace, Name: fleet.Name})
	}
	return found
}

// DescribeFleets returns texts such as "edge/web (-n edge)".
func DescribeFleets(fleets []types.NamespacedName) (texts []string) {
	for _, f := range fleets {
		texts = append(texts, fmt.Sprintf("%s (-n %s)", f, f.Namespace))
	}
	return texts
}

// read lists the stored objects, the proxy pods and the Events of templates.
//
// A kind that the user may not list is recorded in forbiddenKinds. Only for HAProxyCfgs is that an error, because
// there is nothing to verify without them. f may be nil.
func (c *Cluster) read(ctx context.Context, f *focus) (*Input, error) {
	in := NewInput(true)
	for i := range inventory.Resources {
		resource := &inventory.Resources[i]
		if slices.Contains(c.skipped, resource.Kind) {
			in.forbiddenKinds[resource.Kind] = true
			continue
		}

		err := c.readAll(ctx, in, resource)
		// NotFound means that the CRD is not installed, so there are no objects.
		if err == nil || apierrors.IsNotFound(err) {
			continue
		}

		switch {
		case apierrors.IsForbidden(err) && resource.Kind != v1alpha1.KindCfg:
			in.forbiddenKinds[resource.Kind] = true
		case apierrors.IsForbidden(err):
			return nil, fmt.Errorf("listing %s (requires the retained-auditor role): %w", resource.Resource, err)
		default:
			return nil, fmt.Errorf("listing %s: %w", resource.Resource, err)
		}
	}

	in.now = c.serverTime()
	if f != nil {
		f.narrow(in)
	}
	if err := c.readDeltas(ctx, in); err != nil {
		return nil, err
	}
	if err := c.findReplacedFiles(ctx, in); err != nil {
		return nil, err
	}
	return in, c.readReferenced(ctx, in)
}

// readAll adds all objects of one resource to the input.
func (c *Cluster) readAll(ctx context.Context, in *Input, resource *inventory.Resource) error {
	options := resource.AddSelectors(c.Namespace, metav1.ListOptions{Limit: pageSize})
	items, err := c.list(ctx, resource.GroupVersion(), resource.Resource, options)
	if err != nil {
		return err
	}

	itemType := metav1.TypeMeta{APIVersion: resource.GroupVersion().String(), Kind: resource.Kind}
	for _, item := range items {
		if err := in.readObject(manifests.Object{TypeMeta: itemType, JSON: item, Where: "the cluster"}, false); err != nil {
			return err
		}
	}
	return nil
}

// GetRaw returns one object as JSON.
func (c *Cluster) GetRaw(ctx context.Context, version schema.GroupVersion, namespace, resource, name string) ([]byte, error) {
	return BodyOf(c.request(version, namespace, resource).Name(name).Do(ctx))
}

// ListRaw returns the objects of a namespace as JSON. An empty namespace means all namespaces.
func (c *Cluster) ListRaw(ctx context.Context, version schema.GroupVersion, namespace, resource string) ([]json.RawMessage, error) {
	return c.ListSelected(ctx, version, namespace, resource, metav1.ListOptions{})
}

// ListSelected is like ListRaw, with the selectors of options.
func (c *Cluster) ListSelected(
	ctx context.Context, version schema.GroupVersion, namespace, resource string, options metav1.ListOptions,
) ([]json.RawMessage, error) {
	scope := &Cluster{client: c.client, Namespace: namespace}
	options.Limit = inputPageSize
	return scope.list(ctx, version, resource, options)
}

// Discover returns the API server's description of a resource.
func (c *Cluster) Discover(ctx context.Context, resource schema.GroupVersionResource) (metav1.APIResource, error) {
	raw, err := BodyOf(c.request(resource.GroupVersion(), "", "").Do(ctx))
	if err != nil {
		return metav1.APIResource{}, err
	}

	var list metav1.APIResourceList
	if err := json.Unmarshal(raw, &list); err != nil {
		return metav1.APIResource{}, manifests.DecodeError(err)
	}

	for _, found := range list.APIResources {
		if found.Name == resource.Resource {
			return found, nil
		}
	}
	return metav1.APIResource{}, apierrors.NewNotFound(resource.GroupResource(), resource.Version)
}

// DiscoverAnyVersion is like Discover, but falls back to the other versions of the group. The result has the Version.
func (c *Cluster) DiscoverAnyVersion(ctx context.Context, resource schema.GroupVersionResource) (metav1.APIResource, error) {
	return apiversions.Find(ctx, c.client, resource, c.Discover)
}

// list returns all items of a resource, following pagination.
func (c *Cluster) list(
	ctx context.Context, version schema.GroupVersion, resource string, options metav1.ListOptions,
) (items []json.RawMessage, err error) {
	var budget manifests.Budget
	readPage := func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		if options.Continue == "" { // the pager starts over if a token expires
			budget = manifests.NewBudget()
			items = nil
		}

		raw, err := c.listPage(ctx, version, resource, &options)
		if err := cmp.Or(err, budget.Consume(len(raw))); err != nil {
			return nil, err
		}

		var page struct {
			Metadata metav1.ListMeta   `json:"metadata"`
			Items    []json.RawMessage `json:"items"`
		}
		if err := json.Unmarshal(raw, &page); err != nil {
			return nil, fmt.Errorf("decoding the list of %s: %w", resource, manifests.DecodeError(err))
		}

		items = append(items, page.Items...)
		return &metav1.List{ListMeta: page.Metadata}, nil
	}
	if _, _, err := pager.New(readPage).List(ctx, options); err != nil {
		return nil, err
	}
	return items, nil
}

// listPage returns one page of a list. It returns ErrNotServed if the aggregated API warns that it
// does not serve the namespace, because the empty list then says nothing about what is stored.
func (c *Cluster) listPage(ctx context.Context, version schema.GroupVersion, resource string, options *metav1.ListOptions) ([]byte, error) {
	request := c.request(version, c.Namespace, resource).SpecificallyVersionedParams(options, scheme.ParameterCodec,
		corev1.SchemeGroupVersion)
	if version == views.SchemeGroupVersion {
		request.MaxRetries(AggregatedRetries)
	}
	if c.hidesWarnings {
		request.WarningHandlerWithContext(rest.NoWarnings{})
	}

	result := request.Do(ctx)
	for _, warning := range result.Warnings() {
		switch {
		case strings.Contains(warning.Text, views.NotServedWarning):
			return nil, fmt.Errorf("%w %s", ErrNotServed, c.Namespace)
		case strings.HasPrefix(warning.Text, views.CoverageWarning):
			c.partialListWarning.CompareAndSwap(nil, &warning.Text) // must not replace a warning that Omitted reports
		case strings.HasPrefix(warning.Text, views.OmittedWarning), strings.HasPrefix(warning.Text, views.UnwatchedWarning):
			c.partialListWarning.Store(&warning.Text)
		case strings.HasPrefix(warning.Text, views.VerifyingWarning):
			c.verifying.Store(true)
		}
	}
	return BodyOf(result)
}

// readReferenced fetches referenced files that the lists did not return. This covers Secrets that
// lost their label, and users who have get permission but no list permission.
//
// After one denied request, the other files of that kind and namespace count as forbidden too.
// Their names contain a hash, so roles do not grant them one by one, and a request for each would
// fill the audit log with denied reads of Secrets.
func (c *Cluster) readReferenced(ctx context.Context, in *Input) error {
	denied := map[ObjectKey]bool{} // by kind and namespace; the name is empty
	for _, cfg := range ObjectsOf[*v1alpha1.HAProxyCfg](in, "") {
		if !convert.IsCheckpoint(cfg) {
			continue
		}

		for _, id := range ReferencesOf(cfg) {
			scope := ObjectKey{Kind: id.Kind, Namespace: id.Namespace}
			isDenied := denied[scope] || slices.Contains(c.skipped, id.Kind)
			if isDenied && in.objects[id] == nil {
				in.forbiddenObjects[id] = true
			}
			if err := c.readFile(ctx, in, id); err != nil {
				return err
			}

			denied[scope] = denied[scope] || in.forbiddenObjects[id]
		}
	}
	return nil
}

// readFile adds the object that stores a file to the input, or records that it is forbidden. A missing object is no error.
func (c *Cluster) readFile(ctx context.Context, in *Input, id ObjectKey) error {
	resource := ResourceOf(id.Kind)
	isValid := resource != nil && resource.StoresFiles() && isSafeName(id.Name)
	alreadyTried := in.objects[id] != nil || in.forbiddenObjects[id]
	if !isValid || alreadyTried {
		return nil // an invalid reference is reported later, by verification
	}

	raw, err := c.GetRaw(ctx, resource.GroupVersion(), id.Namespace, resource.Resource, id.Name)
	switch {
	case apierrors.IsNotFound(err):
		return nil
	case apierrors.IsForbidden(err):
		in.forbiddenObjects[id] = true
		return nil
	case err != nil:
		return fmt.Errorf("reading %s %s: %w", resource.Resource, id.Name, err)
	}
	return in.walker(false).ReadStream(bytes.NewReader(raw), "the cluster")
}

// request builds a GET request for a resource. An empty namespace means all namespaces.
func (c *Cluster) request(version schema.GroupVersion, namespace, resource string) *rest.Request {
	prefix := "/apis/" + version.String()
	if version.Group == "" {
		prefix = "/api/" + version.Version
	}
	return c.client.Get().AbsPath(prefix).NamespaceIfScoped(namespace, namespace != "").Resource(resource)
}

// BodyOf returns the body of a successful response.
func BodyOf(result rest.Result) ([]byte, error) {
	// Check Error first: unlike Raw, it includes the server's status message.
	if err := result.Error(); err != nil {
		return nil, err
	}
	return result.Raw()
}

// findReplacedFiles records the files that a publication deleted after the ordinary outputs were
// listed, so that they are not reported as missing. It reads an ordinary output again only if one
// of its files is absent.
func (c *Cluster) findReplacedFiles(ctx context.Context, in *Input) error {
	for _, cfg := range ObjectsOf[*v1alpha1.HAProxyCfg](in, "") {
		if convert.IsCheckpoint(cfg) {
			continue
		}

		absent := slices.DeleteFunc(ReferencesOf(cfg), func(id ObjectKey) bool {
			return in.objects[id] != nil || in.forbiddenKinds[id.Kind]
		})
		if len(absent) == 0 {
			continue
		}

		referenced, err := c.currentReferences(ctx, cfg)
		if err != nil {
			return err
		}

		for _, id := range absent {
			in.replacedFiles[id] = !slices.Contains(referenced, id)
		}
	}
	return nil
}

// currentReferences reads an output again, and returns the files that it references now. It returns none if the output
// is deleted or forbidden, so that all its absent files count as replaced.
func (c *Cluster) currentReferences(ctx context.Context, cfg *v1alpha1.HAProxyCfg) ([]ObjectKey, error) {
	scope := &Cluster{client: c.client, Namespace: cfg.Namespace}
	current, err := scope.readOutput(ctx, NewInput(true), cfg.Name)
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return ReferencesOf(current), nil
}
