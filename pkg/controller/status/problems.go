package status

import (
	"reflect"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	// problemGrace is how long a problem must last before it causes an event, because an Ingress
	// is often created before its Service.
	problemGrace = 3 * time.Second
	// problemRepeatInterval is how often the event about a lasting problem is repeated. The API
	// server deletes events after an hour.
	problemRepeatInterval = 50 * time.Minute
	// problemEventInterval is the minimum time between two events. Thousands can be due at once.
	problemEventInterval = 100 * time.Millisecond
	// eventHostServed means that another namespace has released a host, so this object now serves
	// it. It ends a HostTaken problem.
	eventHostServed = "HostServed"
	// eventProblemResolved means that the object no longer has a problem with the reason of an earlier warning.
	eventProblemResolved = "ProblemResolved"
)

// problemReporter emits events about the problems of Ingresses, Gateways and routes. One goroutine uses it.
//
// A problem causes these events:
//
//  1. A warning once it has lasted for problemGrace, which is repeated while it lasts.
//  2. When it ends after a warning about a host: HostServed, unless the object's spec has changed or the host has
//     another problem.
//  3. When it ends after any other warning: ProblemResolved, unless the object has another problem with that reason.
type problemReporter struct {
	template *v1alpha1.HAProxyTemplateConfig
	events   EventRecorder
	problems map[problemKey]*problemState
	// lastEvent is the time of the last event in each namespace.
	lastEvent map[string]time.Time
}

// problemKey identifies a problem. It includes the UID, so a recreated object gets its own events.
type problemKey struct {
	uid types.UID
	model.Problem
}

// hostOnly returns a key that all problems of the same object and host share.
func (k problemKey) hostOnly() problemKey { return problemKey{k.uid, model.Problem{Host: k.Host}} }

// reasonOnly returns a key that all problems of the same object and reason share.
func (k problemKey) reasonOnly() problemKey {
	return problemKey{k.uid, model.Problem{Reason: k.Reason}}
}

// eventSubject is an object that can get events.
type eventSubject interface {
	runtime.Object
	metav1.Object
}

// problemState tracks the events about one problem.
type problemState struct {
	object eventSubject
	since  time.Time
	sent   time.Time // zero before the first event
}

// update tracks the problems in r and forgets all others, so that a problem that recurs
// causes a new event.
func (o *problemReporter) update(r routes.StatusReport) {
	if len(r.Problems) == 0 && len(o.problems) == 0 {
		return
	}

	served := make(map[model.Object]eventSubject, len(r.Served)+len(r.OtherKinds))
	for _, i := range r.Served {
		served[parse.ObjectOf(i)] = i
	}

	for _, other := range r.OtherKinds {
		served[other.Object] = gateway.MetadataOf(other)
	}

	problems := make(map[problemKey]*problemState, len(r.Problems))

	// stillPresent has the hostOnly and reasonOnly keys of the current problems.
	stillPresent := map[problemKey]bool{}
	for _, p := range r.Problems {
		// Report a problem on its Ingress, Gateway or route. Any other problem concerns an object that the template refers to, such as
		// the default certificate, so report it on the template.
		key := problemKey{o.template.UID, p}
		state := &problemState{object: o.template, since: time.Now()}
		if subject := served[p.Object]; subject != nil {
			key = problemKey{subject.GetUID(), p.ForTenant()}
			state.object = subject
		}
		if known := o.problems[key]; known != nil {
			state = known
		}

		problems[key] = state
		stillPresent[problemKey{key.uid, p}.hostOnly()] = true
		stillPresent[problemKey{key.uid, p}.reasonOnly()] = true
	}

	o.reportEnded(served, stillPresent)
	o.problems = problems
}

// reportEnded emits the events about those of o.problems that have ended. It modifies stillPresent.
func (o *problemReporter) reportEnded(served map[model.Object]eventSubject, stillPresent map[problemKey]bool) {
	for key, before := range o.problems {
		current := served[key.Object]
		wasWarned := current != nil && current.GetUID() == key.uid && !before.sent.IsZero()
		if !wasWarned {
			continue
		}

		hostIsFree := key.Host != "" && !stillPresent[key.hostOnly()]
		if hostIsFree && hasSameSpec(current, before.object) {
			o.events.Event(current, corev1.EventTypeNormal, eventHostServed,
				"host "+key.Host+" is now served for this "+key.Kind+" because no other namespace claims it")
		}

		reason := key.reasonOnly()
		if key.Host == "" && !stillPresent[reason] {
			stillPresent[reason] = true // emit only one event for each reason
			o.events.Event(current, corev1.EventTypeNormal, eventProblemResolved, "the "+string(key.Reason)+" warning no longer applies")
		}
	}
}

// hasSameSpec compares two revisions of an object. Only the spec of an Ingress is known here.
func hasSameSpec(a, b eventSubject) bool {
	first, isIngress := a.(*networkingv1.Ingress)
	second, _ := b.(*networkingv1.Ingress)
	if isIngress && second != nil && !reflect.DeepEqual(first.Spec, second.Spec) {
		return false
	}
	return a.GetGeneration() == b.GetGeneration()
}

// emitNextEvent emits at most one event. The returned channel fires when it should be called
// again. Namespaces take turns, so that one with thousands of problems does not delay the others.
func (o *problemReporter) emitNextEvent() <-chan time.Time {
	nextKey, next, waiting := o.nextDue()
	if next != nil {
		next.sent = time.Now()
		o.lastEvent[nextKey.Namespace] = time.Now()
		o.events.Event(next.object, corev1.EventTypeWarning, string(nextKey.Reason), nextKey.Text())
	}

	switch {
	case waiting:
		return time.After(problemEventInterval)
	case len(o.problems) > 0:
		return time.After(time.Minute)
	}
	return nil
}

// nextDue returns a problem whose event is due, from the namespace whose last event is the oldest. next is nil if there is
// none. waiting is true if any problem needs an event, now or after problemGrace.
func (o *problemReporter) nextDue() (nextKey problemKey, next *problemState, waiting bool) {
	for key, problem := range o.problems {
		if !problem.sent.IsZero() && time.Since(problem.sent) < problemRepeatInterval {
			continue
		}

		waiting = true
		isDue := time.Since(problem.since) >= problemGrace
		hasWaitedLongest := next == nil || o.lastEvent[key.Namespace].Before(o.lastEvent[nextKey.Namespace])
		if isDue && hasWaitedLongest {
			next = problem
			nextKey = key
		}
	}
	return nextKey, next, waiting
}
