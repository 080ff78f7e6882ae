package watches

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	fieldselector "k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/resolve"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	// referencedName in the fieldSelector of watched Secrets stands for each Secret that a served referrer names.
	referencedName = "metadata.name=$referenced"
	// firstReadWait is how long a snapshot waits for the watches that it starts. That is usually enough, so a new
	// referrer gets no event about a missing Secret.
	firstReadWait = 100 * time.Millisecond
	// referenceTimeout is how long the edit of a referrer waits for the first read of a Secret that it names.
	referenceTimeout = 5 * time.Second
	// referenceLinger is how long a Secret stays in snapshots after its last reference is gone. Its removal counts
	// as a deletion, which would be deployed before the edit of the referrer, and close the route until then.
	referenceLinger = 5 * time.Minute
)

// Of returns the watchedResources of a template in the form that Set needs: a selector for referenced
// Secrets ends with the served classes and the shared CA Secrets, and strict mode also watches EndpointSlices.
func Of(spec *v1alpha1.HAProxyTemplateConfigSpec) map[string]v1alpha1.WatchedResource {
	resources := maps.Clone(spec.WatchedResources)
	for name, r := range resources {
		if selectsReferences(r) {
			r.FieldSelector += optionSelectors(spec)
			resources[name] = r
		}
	}
	maps.Copy(resources, render.EndpointWatches(spec))
	return resources
}

// Of appends these selectors. They are never sent to the API server. Because they are part of the fieldSelector,
// Set.Update restarts the watch when they change. For example:
//
//	metadata.name=$referenced,$class=haproxy nginx,$shared=infra/ca,$gateways=holdfast edge/public
const (
	classSelector  = ",$class="
	sharedSelector = ",$shared="
	// gatewaySelector precedes the class and the selected Gateways.
	gatewaySelector = ",$gateways="
)

func optionSelectors(spec *v1alpha1.HAProxyTemplateConfigSpec) string {
	options := render.IngressOptions(spec, "") // neither classes nor shared Secrets default to the fleet's namespace
	classes := fieldselector.EscapeValue(strings.Join(options.Classes(), " "))
	selectors := classSelector + strings.Join(slices.Concat([]string{classes}, options.NamedSecrets()), sharedSelector)
	if config := options.GatewayAPI; config != nil {
		selectors += gatewaySelector + fieldselector.EscapeValue(config.Class+" "+strings.Join(config.Gateways, " "))
	}
	return selectors
}

func selectsReferences(r v1alpha1.WatchedResource) bool {
	return r.APIVersion == "v1" && r.Resources == "secrets" && slices.Contains(strings.Split(r.FieldSelector, ","), referencedName)
}

// referenceWatch watches the Secrets that referrers name, each with an informer of its own, as the kubelet does for
// the Secrets of pods. Taking a snapshot starts and stops the informers, so only the leader runs them. Their failures
// never make the resource stale, because tenants choose the names.
//
// The watch of a Secret has three stages:
//
//  1. Pending, until its first read. An edited referrer that names it keeps its previous revision for up to
//     referenceTimeout. If the first snapshot needs the Secret, the whole snapshot waits instead.
//  2. In use, while a referrer names it.
//  3. Unused. It stops after referenceLinger, unless the Secret is named again.
//
// A Secret that another watched resource provides is called present, and needs no watch here.
type referenceWatch struct {
	parent *watch
	ctx    context.Context
	wg     *sync.WaitGroup
	// selector is the fieldSelector that contains referencedName.
	selector string
	classes  []string
	// options has only GatewayAPI.
	options parse.Options
	// shared are the Secrets that the template's Ingress options name, as NAMESPACE/NAME. They are always watched.
	shared []string

	mu      sync.Mutex
	secrets map[cache.ObjectName]*secretWatch
	// sources are the objects from which referrers were computed.
	sources   []*unstructured.Unstructured
	referrers map[*unstructured.Unstructured]*referrer
	// waiting are the referrers that name a Secret that has not been read yet.
	waiting []*referrer
	// previous is the last snapshot, or nil before the first one.
	previous render.Snapshot
}

// referrer is one revision of an object that can refer to Secrets: an Ingress, a route, a Gateway or a grant.
type referrer struct {
	object *unstructured.Unstructured
	// header has only the metadata and the class.
	header *networkingv1.Ingress
	// annotated and tls are the Secrets in its annotations and in its spec.
	annotated, tls []cache.ObjectName
	// Each of these fields is set for one kind.
	parents []model.Object
	gateway *gateway.Gateway
	grant   *gateway.Grant
}

// newReferrer returns nil for other kinds.
func newReferrer(o *unstructured.Unstructured, typed any) *referrer {
	i := &referrer{object: o, header: &networkingv1.Ingress{}}
	switch typed := typed.(type) {
	case *networkingv1.Ingress:
		i.header = typed
	case *gateway.Route:
		i.header.ObjectMeta = typed.ObjectMeta
		for _, ref := range typed.ParentRefs {
			i.parents = append(i.parents, gateway.ParentOf(typed.Namespace, ref))
		}
	case *gateway.Gateway:
		i.header.ObjectMeta = typed.ObjectMeta
		i.gateway = typed
	case *gateway.Grant:
		i.grant = typed
	default:
		return nil
	}

	annotated, tls := parse.SecretNames(i.header)
	for _, name := range annotated {
		i.annotated = append(i.annotated, cache.NewObjectName(i.header.Namespace, name))
	}

	for _, name := range tls {
		i.tls = append(i.tls, cache.NewObjectName(i.header.Namespace, name))
	}

	i.header.Spec = networkingv1.IngressSpec{IngressClassName: i.header.Spec.IngressClassName}
	return i
}

func isReferrer(o *unstructured.Unstructured) bool {
	return render.TraitsOf(o).Role != model.RoleOther
}

func isSource(o *unstructured.Unstructured) bool {
	return isReferrer(o) || o.GetKind() == "IngressClass" || o.GetKind() == "Secret"
}

// secretWatch is the watch of one Secret.
type secretWatch struct {
	*watch
	startedAt time.Time
	// initial is true if the first snapshot needs the Secret, which the previous leader may have served.
	initial bool
	// unusedSince is zero while a referrer names the Secret.
	unusedSince time.Time
}

func newReferenceWatch(ctx context.Context, wg *sync.WaitGroup, parent *watch) *referenceWatch {
	selector, rest, _ := strings.Cut(parent.resource.FieldSelector, classSelector)
	rest, gateways, hasGateways := strings.Cut(rest, gatewaySelector)
	options := strings.Split(rest, sharedSelector)
	classes, _ := fieldselector.UnescapeValue(options[0]) // Of has escaped it
	r := &referenceWatch{
		parent:   parent,
		ctx:      ctx,
		wg:       wg,
		selector: selector,
		classes:  strings.Split(classes, " "),
		shared:   options[1:],
		secrets:  map[cache.ObjectName]*secretWatch{},
	}

	if hasGateways {
		gateways, _ = fieldselector.UnescapeValue(gateways)
		class, selected, _ := strings.Cut(gateways, " ")
		r.options.GatewayAPI = &v1alpha1.GatewayAPI{Class: class, Gateways: strings.Fields(selected)}
	}
	return r
}

// addTo adds the Secrets that the referrers in s and in accepted name, unless s has them already. It returns
// ErrNotSynced until the Secrets of its first call are read. Later, only the referrer that names an unread Secret waits.
// accepted has the earlier revisions of referrers that may still be rendered, for example while an edit is held.
func (r *referenceWatch) addTo(s render.Snapshot, accepted []*unstructured.Unstructured) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()

	// 1. Watch the Secrets that are named now.
	sources := slices.Concat(s.ObjectsOfKinds(isSource), accepted)
	if r.previous == nil || !slices.Equal(sources, r.sources) {
		r.sources = sources
		r.reconcile(now)
	}

	r.stopUnused(now)

	// 2. Hold back the referrers that wait. This precedes step 3, so that no referrer appears before its Secret.
	r.waiting = slices.DeleteFunc(r.waiting, func(i *referrer) bool { return !r.mustWait(i, now) })
	r.holdBack(s)
	r.previous = maps.Clone(s)

	// 3. Add the Secrets in a stable order.
	var kind render.Kind
	for _, name := range slices.SortedFunc(maps.Keys(r.secrets), compareNames) {
		w := r.secrets[name]
		if w.initial && w.isPending() {
			return fmt.Errorf("%s: %w", name, ErrNotSynced)
		}

		w.initial = false
		if o := w.get(name); o != nil {
			kind.Objects = append(kind.Objects, o)
		}
	}

	s[r.parent.name] = kind
	return nil
}

func compareNames(a, b cache.ObjectName) int {
	return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name))
}

// reconcile starts the watches that r.sources need, and marks the others as unused.
func (r *referenceWatch) reconcile(now time.Time) {
	classes, present := r.readSources()
	served := r.referrersToFollow(classes, present)
	wanted := wantedSecrets(served, present)
	for _, shared := range r.shared {
		if name, err := cache.ParseObjectName(shared); err == nil && !present.Has(name) {
			wanted.Insert(name)
		}
	}

	r.updateExisting(wanted, present, now)
	r.startMissing(wanted, now)
	r.waiting = served // addTo then removes those that need not wait
}

// updateExisting stops the watches of present Secrets, and marks each of the others as in use or unused.
func (r *referenceWatch) updateExisting(wanted, present sets.Set[cache.ObjectName], now time.Time) {
	for name, w := range r.secrets {
		switch {
		case present.Has(name):
			r.stop(name)
		case wanted.Has(name):
			w.unusedSince = time.Time{}
		case w.unusedSince.IsZero():
			w.unusedSince = now
			time.AfterFunc(referenceLinger, r.parent.config.Changed)
		}
	}
}

// startMissing starts a watch for each wanted Secret that has none, and waits up to firstReadWait for their first reads.
func (r *referenceWatch) startMissing(wanted sets.Set[cache.ObjectName], now time.Time) {
	var started []cache.DoneChecker
	for name := range wanted {
		if r.secrets[name] == nil {
			r.secrets[name] = &secretWatch{watch: r.start(name), startedAt: now, initial: r.previous == nil}
			started = append(started, r.secrets[name].informers[0].HasSyncedChecker())
		}
	}
	ctx, cancel := context.WithTimeout(r.ctx, firstReadWait)
	defer cancel()
	cache.WaitFor(ctx, "", started...)
}

// readSources groups r.sources by kind. It sets r.referrers, and returns the IngressClasses and the
// names of the Secrets.
func (r *referenceWatch) readSources() (classes []*networkingv1.IngressClass, present sets.Set[cache.ObjectName]) {
	present = make(sets.Set[cache.ObjectName], len(r.referrers))
	referrers := make(map[*unstructured.Unstructured]*referrer, len(r.referrers))
	for _, o := range r.sources {
		if known := r.referrers[o]; known != nil {
			referrers[o] = known
			continue
		}
		if o.GetKind() == "Secret" {
			present.Insert(cache.MetaObjectToName(o))
			continue
		}

		typed, err := render.ToTyped(o)
		if err != nil {
			continue // the render reports a malformed object
		}
		if class, ok := typed.(*networkingv1.IngressClass); ok {
			classes = append(classes, class)
		} else if i := newReferrer(o, typed); i != nil {
			referrers[o] = i
		}
	}

	r.referrers = referrers
	return classes, present
}

// referrersToFollow returns the fleet's referrers in the watched namespaces that name a Secret which is not present.
func (r *referenceWatch) referrersToFollow(classes []*networkingv1.IngressClass, present sets.Set[cache.ObjectName]) (served []*referrer) {
	namespaces, _ := r.parent.namespaces(true) // it fails only for cluster-scoped resources
	foreign := r.resolveGateways()

	// The routes of a missing Gateway are inputs too, so that their Secrets are there when it returns.
	isOfFleet := func(parent model.Object) bool {
		config := r.options.GatewayAPI
		return config != nil && parent.Name != "" && config.Selects(parent.Namespace, parent.Name) && !foreign.Has(parent)
	}
	for _, i := range r.referrers {
		inScope := namespaces[0] == "" || slices.Contains(namespaces, i.header.Namespace)
		needsWatch := !present.HasAll(i.annotated...) || !present.HasAll(i.tls...)
		if !inScope || !needsWatch {
			continue
		}

		hasClass := i.object.GetKind() == model.KindIngress && parse.HasClass(i.header, r.classes, classes)
		if hasClass || r.isSelectedGateway(i) || slices.ContainsFunc(i.parents, isOfFleet) {
			served = append(served, i)
		}
	}
	return served
}

func (r *referenceWatch) isSelectedGateway(i *referrer) bool {
	return i.gateway != nil && i.gateway.IsSelected(&r.options)
}

// resolveGateways sets the field tls of the fleet's Gateways to the Secrets that they may use, and returns the other Gateways.
func (r *referenceWatch) resolveGateways() (foreign sets.Set[model.Object]) {
	foreign = sets.New[model.Object]()
	var selected []*referrer
	grants := map[string][]*gateway.Grant{}
	for _, i := range r.referrers {
		switch {
		case i.grant != nil:
			grants[i.grant.Namespace] = append(grants[i.grant.Namespace], i.grant)
		case r.isSelectedGateway(i):
			selected = append(selected, i)
		case i.gateway != nil:
			foreign.Insert(i.gateway.Object())
		}
	}

	for _, i := range selected {
		from := i.gateway.Object()
		i.tls = nil
		for _, secret := range i.gateway.Secrets() {
			isGranted := slices.ContainsFunc(grants[secret.Namespace], func(g *gateway.Grant) bool { return g.Permits(from, secret) })
			if parse.IsValidName(secret) && (isGranted || secret.Namespace == from.Namespace) {
				i.tls = append(i.tls, cache.NewObjectName(secret.Namespace, secret.Name))
			}
		}
	}
	return foreign
}

// wantedSecrets returns up to resolve.MaxSecrets names per namespace. Annotations go before spec.tls, and
// older referrers before newer ones.
func wantedSecrets(served []*referrer, present sets.Set[cache.ObjectName]) sets.Set[cache.ObjectName] {
	slices.SortFunc(served, func(a, b *referrer) int {
		return cmp.Or(a.header.CreationTimestamp.Compare(b.header.CreationTimestamp.Time),
			strings.Compare(a.header.Name, b.header.Name), cmp.Compare(a.header.ResourceVersion, b.header.ResourceVersion))
	})
	wanted := sets.New[cache.ObjectName]()
	counts := map[string]int{}
	add := func(names []cache.ObjectName) {
		for _, key := range names {
			if counts[key.Namespace] < resolve.MaxSecrets && !present.Has(key) && !wanted.Has(key) {
				wanted.Insert(key)
				counts[key.Namespace]++
			}
		}
	}
	for _, i := range served {
		add(i.annotated)
	}

	for _, i := range served {
		add(i.tls)
	}
	return wanted
}

func (r *referenceWatch) start(name cache.ObjectName) *watch {
	ctx, cancel := context.WithCancel(r.ctx)
	w := &watch{
		name:     r.parent.name,
		resource: r.parent.resource,
		config:   r.parent.config,
		cancel:   cancel,
		failures: map[string]watchFailure{},
	}
	w.resource.FieldSelector = strings.ReplaceAll(r.selector, referencedName, "metadata.name="+name.Name)
	informer := w.informer(name.Namespace)
	w.informers = []cache.SharedIndexInformer{informer}
	r.wg.Go(func() { informer.RunWithContext(ctx) })
	r.wg.Go(func() {
		timeout := time.AfterFunc(referenceTimeout, w.config.Changed)
		defer timeout.Stop()
		select {
		case <-informer.HasSyncedChecker().Done():
			w.config.Changed()
		case <-ctx.Done():
		}
	})
	return w
}

func (r *referenceWatch) stop(name cache.ObjectName) {
	r.secrets[name].cancel()
	delete(r.secrets, name)
}

// stopUnused stops the watches that have been unused for referenceLinger. If a namespace has more than resolve.MaxSecrets
// unused watches, those that have been unused the longest stop early.
func (r *referenceWatch) stopUnused(now time.Time) {
	var unused []cache.ObjectName
	for name, w := range r.secrets {
		if !w.unusedSince.IsZero() {
			unused = append(unused, name)
		}
	}

	slices.SortFunc(unused, func(a, b cache.ObjectName) int {
		return cmp.Or(r.secrets[b].unusedSince.Compare(r.secrets[a].unusedSince), compareNames(a, b))
	})
	counts := map[string]int{}
	for _, name := range unused {
		counts[name.Namespace]++
		if counts[name.Namespace] > resolve.MaxSecrets || now.Sub(r.secrets[name].unusedSince) >= referenceLinger {
			r.stop(name)
		}
	}
}

// isPending reports whether it is still unknown if the Secret exists. After a permanent error such as 403, it counts as absent.
func (w *secretWatch) isPending() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.informers[0].HasSynced() && !isPermanentError(w.worstError())
}

// mustWait reports whether a referrer names a pending Secret, other than an initial one, within referenceTimeout.
func (r *referenceWatch) mustWait(i *referrer, now time.Time) bool {
	isUnread := func(name cache.ObjectName) bool {
		w := r.secrets[name]
		if w == nil || w.initial {
			return false
		}
		return now.Sub(w.startedAt) < referenceTimeout && w.isPending()
	}
	return slices.ContainsFunc(i.annotated, isUnread) || slices.ContainsFunc(i.tls, isUnread)
}

// holdBack replaces each waiting referrer with its revision in the previous snapshot. A new referrer is not held back,
// because it must claim its hosts and close its protected paths.
func (r *referenceWatch) holdBack(s render.Snapshot) {
	if len(r.waiting) == 0 {
		return
	}

	earlier := map[types.UID]*unstructured.Unstructured{}
	for _, o := range r.previous.ObjectsOfKinds(isReferrer) {
		earlier[o.GetUID()] = o
	}

	replacements := map[*unstructured.Unstructured]*unstructured.Unstructured{}
	for _, i := range r.waiting {
		replacements[i.object] = earlier[i.header.UID]
	}

	for name, kind := range s {
		objects := slices.Clone(kind.Objects)
		for at, o := range objects {
			objects[at] = cmp.Or(replacements[o], o)
		}

		s[name] = render.Kind{Objects: objects}
	}
}
