package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/httpsource"
	"github.com/holdfast-project/holdfast/pkg/controller/render"
)

// withDocuments adds fetched documents to the watched objects: they are inputs like any
// other.
func withDocuments(objects render.Snapshot, documents []httpsource.Document) render.Snapshot {
	kind := render.Kind{}
	for _, d := range documents {
		o := render.NewDocument(d.Name, d.Text)
		o.Object["critical"] = d.Critical
		o.SetResourceVersion("of " + d.Digest) // none for a document that was never fetched
		kind.Objects = append(kind.Objects, o)
	}
	objects[render.DocumentResource] = kind
	return objects
}

// isCritical reports an input that no render can do without.
func isCritical(o *unstructured.Unstructured) bool {
	critical, _ := o.Object["critical"].(bool)
	return critical && o.GetKind() == render.KindDocument
}

// nameOf is how an input is named in a condition.
func nameOf(key render.ObjectKey) string {
	if key.Resource == render.DocumentResource {
		return "httpResource " + key.Name
	}
	return key.Resource + " " + klog.KRef(key.Namespace, key.Name).String()
}

// report lists what is held back, and what a search that takes long still suspects.
func (s *isolation) report() []*rejection {
	held := slices.Collect(maps.Values(s.rejected))
	if s.isOverdue() {
		for _, key := range slices.Concat(s.suspects...) {
			if s.rejected[key] == nil {
				held = append(held, &rejection{key: key, cause: "it is still being found out whether this is refused"})
			}
		}
	}
	slices.SortFunc(held, func(a, b *rejection) int { return strings.Compare(nameOf(a.key), nameOf(b.key)) })
	return held
}

// byKind groups inputs.
func byKind(keys []render.ObjectKey) [][]render.ObjectKey {
	groups := map[string][]render.ObjectKey{}
	for _, key := range keys {
		groups[key.Resource] = append(groups[key.Resource], key)
	}
	out := make([][]render.ObjectKey, 0, len(groups))
	for _, resource := range slices.Sorted(maps.Keys(groups)) {
		out = append(out, groups[resource])
	}
	return out
}

// isNew tells that some of the changes are of objects that were never accepted.
func (a attempt) isNew(keys []render.ObjectKey) bool {
	return slices.ContainsFunc(keys, func(key render.ObjectKey) bool { return a.changes[key].Old == nil })
}

// without leaves changes out that were accepted by themselves.
func (a attempt) without(keys []render.ObjectKey) attempt {
	a.added = slices.DeleteFunc(slices.Clone(a.added), func(key render.ObjectKey) bool { return slices.Contains(keys, key) })
	return a
}

// tooMuchLeftOut is the refusal of a first output that would leave out most objects
// of a kind although a fleet serves. Such a fault is the template's or that of
// another HAProxy, and the retained checkpoint is the better answer to it. What the
// leader before held back does not count, nor do faults in few of the namespaces: one
// tenant's, however many, are no reason to refuse all others' changes.
func (l *loop) tooMuchLeftOut(ctx context.Context, newest render.Snapshot) *refusal {
	leftOut := map[string][]render.ObjectKey{}
	for _, c := range newest.Diff(l.inputs.accepted) {
		if c.New != nil && c.Old == nil && !l.inputs.expected.Has(c.Key) {
			leftOut[c.Key.Resource] = append(leftOut[c.Key.Resource], c.Key)
		}
	}
	for resource, keys := range leftOut {
		objects, all, harmed := newest[resource].Objects, sets.New[string](), sets.New[string]()
		for _, o := range objects {
			all.Insert(o.GetNamespace())
		}
		for _, key := range keys {
			harmed.Insert(key.Namespace)
		}
		if 2*len(keys) <= len(objects) || 2*len(harmed) <= len(all) {
			continue
		}
		if intent, err := l.term.Intent(ctx); err == nil && !intent.HasPlan() {
			return nil // no fleet loses anything
		}
		message := fmt.Sprintf("%d of %d %s are refused", len(keys), len(objects), resource)
		for _, key := range keys {
			if r := l.inputs.rejected[key]; r != nil {
				message += fmt.Sprintf(", for example %s: %s", nameOf(key), r.cause)
				break
			}
		}
		return &refusal{reason: reasonMostRefused, ofTemplate: true, message: message}
	}
	return nil
}

const (
	heldPrefix = "Held back: "
	// maxNamesBytes bounds the names in the condition, by which the next leader knows
	// what to suspect.
	maxNamesBytes = 8 << 10
)

// describeHeld is the message of the condition: all names, then the first cause.
func describeHeld(held []*rejection) string {
	var names []string
	size := 0
	for i, h := range held {
		name := nameOf(h.key)
		if size += len(name) + 2; size > maxNamesBytes {
			names = append(names, fmt.Sprintf("%d more", len(held)-i))
			break
		}
		names = append(names, name)
	}
	return heldPrefix + strings.Join(names, "; ") + ". " + nameOf(held[0].key) + ": " + held[0].cause
}

// heldIn reads the names back from a condition's message.
func heldIn(message string) (keys []render.ObjectKey) {
	names, isList := strings.CutPrefix(message, heldPrefix)
	if !isList {
		return nil
	}
	names, _, _ = strings.Cut(names, ". ")
	for name := range strings.SplitSeq(names, "; ") {
		resource, object, isName := strings.Cut(name, " ")
		if !isName || object == "more" {
			continue
		}
		if resource == "httpResource" {
			resource = render.DocumentResource
		}
		namespace, name, _ := cache.SplitMetaNamespaceKey(object)
		keys = append(keys, render.ObjectKey{Resource: resource, Namespace: namespace, Name: name})
	}
	return keys
}

const (
	// observePause is the time between two reads of a follower's inputs.
	observePause = 5 * time.Second
	// trialTime is how long a leader may take to report that it holds a new input
	// back. After that a follower takes it for accepted.
	trialTime = 30 * time.Second
)

// lastAccepted keeps the inputs that were accepted last as far as this process can
// tell. A follower learns from the template's status what the leader holds back, and
// keeps the revisions from before, so that a new leader need not leave anything out.
// They are a guess: each term has them checked before it blames an input.
type lastAccepted struct {
	mu     sync.Mutex
	inputs render.Snapshot
	// trials are since when inputs differ from their kept revision.
	trials map[render.ObjectKey]time.Time
}

func (l *lastAccepted) keep(inputs render.Snapshot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inputs, l.trials = inputs, nil
}

func (l *lastAccepted) revisions() render.Snapshot {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.inputs
}

// observe takes the newest inputs while another process leads and holds some back.
func (l *lastAccepted) observe(newest render.Snapshot, held []render.ObjectKey, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isHeld, first := sets.New(held...), l.inputs == nil
	kept, trials := map[render.ObjectKey]*unstructured.Unstructured{}, map[render.ObjectKey]time.Time{}
	for _, c := range newest.Diff(l.inputs) {
		since, differed := l.trials[c.Key]
		if !differed {
			since = now
		}
		if c.New != nil && (isHeld.Has(c.Key) || !first && now.Sub(since) < trialTime) {
			kept[c.Key], trials[c.Key] = c.Old, since
		}
	}
	l.inputs, l.trials = newest.With(kept), trials
}

// observeInputs keeps what is accepted elsewhere.
func (c *Controller) observeInputs(ctx context.Context) {
	template := c.current()
	if c.work.Load() != nil || template == nil {
		return
	}
	objects, err := c.inputs.Snapshot(ctx)
	if err != nil {
		return // an incomplete snapshot says nothing
	}
	if documents, err := c.documents.Documents(); err == nil {
		c.accepted.observe(withDocuments(objects, documents), heldBefore(template), time.Now())
		c.documents.Accept(c.accepted.revisions().Documents())
	}
}

// heldBefore are the inputs that the template's status names as held back.
func heldBefore(template *v1alpha1.HAProxyTemplateConfig) []render.ObjectKey {
	if template == nil {
		return nil
	}
	condition := meta.FindStatusCondition(template.Status.Conditions, v1alpha1.ConditionInputsAccepted)
	if condition == nil {
		return nil
	}
	return heldIn(condition.Message)
}
