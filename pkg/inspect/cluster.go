package inspect

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/inventory"
	"github.com/holdfast-project/holdfast/pkg/record"
)

const (
	// pageSize bounds one answer of the API server to some 150 MiB at worst.
	pageSize = 100
	// Requests per second: a reference may need a read of its own.
	readsPerSecond, readsAtOnce = 50, 100
)

// resources are read in this order: what is judged, then the fleet's surroundings.
var resources = slices.Concat(inventory.Resources, []inventory.Resource{
	{Kind: KindPod, GroupVersionResource: corev1.SchemeGroupVersion.WithResource("pods"), Example: &corev1.Pod{}},
	{Kind: KindEvent, GroupVersionResource: corev1.SchemeGroupVersion.WithResource("events"), Example: &corev1.Event{}},
})

func isFleet(kind string) bool { return kind == KindPod || kind == KindEvent }

// resourceOf is the resource of a kind, nil if that is not read.
func resourceOf(kind string) *inventory.Resource {
	i := slices.IndexFunc(resources, func(r inventory.Resource) bool { return r.Kind == kind })
	if i < 0 {
		return nil
	}
	return &resources[i]
}

// Cluster is a live cluster to read from.
type Cluster struct {
	client rest.Interface
	// namespace is empty for all namespaces.
	namespace string
	// now is the API server's clock at its last answer: Leases are judged by it, not by
	// that of this machine.
	now atomic.Pointer[time.Time]
}

// clock reads the time of answers.
type clock struct {
	*Cluster
	next http.RoundTripper
}

// RoundTrip notes the Date of an answer.
func (c clock) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := c.next.RoundTrip(request)
	if err == nil {
		if now, err := http.ParseTime(response.Header.Get("Date")); err == nil {
			c.now.Store(&now)
		}
	}
	return response, err
}

// NewCluster prepares reading one namespace, or all if it is empty.
func NewCluster(config *rest.Config, namespace string) (*Cluster, error) {
	config = rest.CopyConfig(config)
	config.NegotiatedSerializer = scheme.Codecs.WithoutConversion()
	config.QPS, config.Burst = readsPerSecond, readsAtOnce
	c := &Cluster{namespace: namespace}
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return clock{c, next} })
	client, err := rest.UnversionedRESTClientFor(config)
	if err != nil {
		return nil, fmt.Errorf("preparing to read the cluster: %w", err)
	}
	c.client = client
	return c, nil
}

// Verify reads and judges the stored objects.
func (c *Cluster) Verify(ctx context.Context) (*Report, error) {
	return c.settled(ctx, false, func(r *Report) bool { return r.Outcome() != Damaged })
}

// settled judges what is stored, a second time unless all is well, since a publication or
// collection may have gone on between two lists.
func (c *Cluster) settled(ctx context.Context, fleet bool, isWell func(*Report) bool) (*Report, error) {
	var report *Report
	for range 2 {
		in, err := c.read(ctx, fleet)
		if err != nil {
			return nil, err
		}
		if report, err = Verify(in); err != nil || isWell(report) {
			return report, err
		}
	}
	return report, nil
}

// elsewhere lists the templates of all namespaces, if that is permitted.
func (c *Cluster) elsewhere(ctx context.Context) []string {
	everywhere := &Cluster{client: c.client}
	in := newInput(true)
	if err := everywhere.readAll(ctx, in, resourceOf(v1alpha1.KindTemplateConfig)); err != nil {
		return nil // then there is nothing to add
	}
	var found []string
	for _, t := range of[*unstructured.Unstructured](in, "") {
		found = append(found, fmt.Sprintf("%s/%s (-n %s)", t.GetNamespace(), t.GetName(), t.GetNamespace()))
	}
	return found
}

// read reads everything, pods and events only with fleet.
func (c *Cluster) read(ctx context.Context, fleet bool) (*Input, error) {
	in := newInput(true)
	in.fleet = fleet
	for i := range resources {
		resource := &resources[i]
		if isFleet(resource.Kind) && !fleet {
			continue
		}
		err := c.readAll(ctx, in, resource)
		switch {
		case err == nil, apierrors.IsNotFound(err):
			// A kind that is not installed has no objects.
		case apierrors.IsForbidden(err) && resource.Kind != v1alpha1.KindCfg:
			in.unreadable[resource.Kind] = true
		case apierrors.IsForbidden(err):
			return nil, fmt.Errorf("listing %s, which the role retained-auditor permits: %w", resource.Resource, err)
		default:
			return nil, fmt.Errorf("listing %s: %w", resource.Resource, err)
		}
	}
	if now := c.now.Load(); now != nil {
		in.now = *now
	}
	return in, c.readReferenced(ctx, in)
}

// readAll reads all objects of one resource.
func (c *Cluster) readAll(ctx context.Context, in *Input, resource *inventory.Resource) error {
	options := resource.Narrow(c.namespace, metav1.ListOptions{Limit: pageSize})
	if resource.Kind == KindEvent {
		options.FieldSelector = fields.OneTermEqualSelector("involvedObject.kind", v1alpha1.KindTemplateConfig).String()
	}
	items, err := c.list(ctx, resource.GroupVersion(), resource.Resource, options)
	for _, item := range items {
		if err == nil {
			err = in.value(item, metav1.TypeMeta{APIVersion: resource.GroupVersion().String(), Kind: resource.Kind}, "the cluster", 0)
		}
	}
	return err
}

// list gives the items of a list, which is read page by page.
func (c *Cluster) list(ctx context.Context, version schema.GroupVersion, resource string, options metav1.ListOptions) (items []json.RawMessage, err error) {
	for allowance := newAllowance(); ; {
		raw, err := answer(ctx, c.request(version, c.namespace, resource).SpecificallyVersionedParams(&options, scheme.ParameterCodec, corev1.SchemeGroupVersion))
		if apierrors.IsResourceExpired(err) && options.Continue != "" {
			// The pages took too long; without pages the list is one answer.
			options.Continue, options.Limit, items = "", 0, nil
			continue
		}
		if err == nil {
			err = allowance.object(len(raw))
		}
		if err != nil {
			return nil, err
		}
		var page struct {
			Metadata metav1.ListMeta   `json:"metadata"`
			Items    []json.RawMessage `json:"items"`
		}
		if err := json.Unmarshal(raw, &page); err != nil {
			return nil, fmt.Errorf("reading a list of %s: %w", resource, decodeError(err))
		}
		items = append(items, page.Items...)
		if options.Continue = page.Metadata.Continue; options.Continue == "" {
			return items, nil
		}
	}
}

// readReferenced reads referenced files that no list had: Secrets without their
// label, or all where there is a right to get and none to list.
func (c *Cluster) readReferenced(ctx context.Context, in *Input) error {
	for _, cfg := range of[*v1alpha1.HAProxyCfg](in, "") {
		if !record.IsCheckpoint(cfg) {
			continue
		}
		for _, id := range referencesOf(cfg) {
			if err := c.readFile(ctx, in, id); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *Cluster) readFile(ctx context.Context, in *Input, id identity) error {
	resource := resourceOf(id.kind)
	if resource == nil || !resource.StoresFiles() || in.objects[id] != nil || in.denied[id] || !isName(id.name) {
		return nil // the verdict will say so of another kind
	}
	raw, err := answer(ctx, c.request(resource.GroupVersion(), id.namespace, resource.Resource).Name(id.name))
	switch {
	case apierrors.IsNotFound(err):
		return nil
	case apierrors.IsForbidden(err):
		in.denied[id] = true
		return nil
	case err != nil:
		return fmt.Errorf("reading %s %s: %w", resource.Resource, id.name, err)
	}
	return in.readJSON(raw, "the cluster")
}

// request asks for a resource in a namespace, or in all if that is empty.
func (c *Cluster) request(version schema.GroupVersion, namespace, resource string) *rest.Request {
	prefix := "/apis/" + version.String()
	if version.Group == "" {
		prefix = "/api/" + version.Version
	}
	return c.client.Get().AbsPath(prefix).NamespaceIfScoped(namespace, namespace != "").Resource(resource)
}

func answer(ctx context.Context, request *rest.Request) ([]byte, error) {
	result := request.Do(ctx)
	// Raw would say only that something failed, Error says what the server said.
	if err := result.Error(); err != nil {
		return nil, err
	}
	return result.Raw()
}
