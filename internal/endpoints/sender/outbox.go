package sender

import (
	"slices"
	"strings"

	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
)

// portionSize is the number of keys and addresses after which an update is sent, and another namespace has its turn.
const portionSize = 2000

// outbox tracks which answers an agent still needs. It keeps no addresses, so its size depends only on the number of
// topics. Namespaces take turns, so that one with many changes does not delay the others. The zero value is empty.
type outbox struct {
	byKey       map[endpoints.Key]*topic
	byService   map[cache.ObjectName][]*topic
	byNamespace map[string]*tenant
	// queue holds the tenants that have marked topics.
	queue []*tenant
}

// tenant holds the topics of one namespace.
type tenant struct {
	limit int
	// topics is sorted, so that all senders divide the limit in the same way.
	topics, marked []*topic
}

type topic struct {
	key endpoints.Key
	// demand is the number of addresses at the last lookup, and sent the number that the limit allowed.
	demand, sent int
	// marked means that the answer must be sent.
	marked bool
}

// newOutbox returns the outbox for a new subscription. It does not repeat the answers that previous has sent.
func newOutbox(topics stream.Topics, previous *outbox) *outbox {
	o := &outbox{byKey: map[endpoints.Key]*topic{}, byService: map[cache.ObjectName][]*topic{}, byNamespace: map[string]*tenant{}}
	for _, given := range slices.SortedFunc(slices.Values(topics), compareTopics) {
		key := given.Key
		if o.byKey[key] != nil {
			continue
		}
		if o.byNamespace[key.Namespace] == nil {
			o.byNamespace[key.Namespace] = &tenant{limit: given.Limit}
		}
		t := &topic{key: key}
		service := cache.NewObjectName(key.Namespace, key.Service)
		o.byKey[key] = t
		o.byService[service] = append(o.byService[service], t)
		o.byNamespace[key.Namespace].topics = append(o.byNamespace[key.Namespace].topics, t)
		before := previous.byKey[key]
		if before != nil {
			t.demand = before.demand
			t.sent = before.sent
		}
		if before == nil || before.marked || given.Resend {
			o.mark(t)
		}
	}
	for _, n := range o.byNamespace {
		o.applyLimit(n, nil)
	}
	return o
}

func compareTopics(a, b stream.Topic) int {
	if a.Key.Service != b.Key.Service {
		return strings.Compare(a.Key.Service, b.Key.Service)
	}
	return strings.Compare(a.Key.String(), b.Key.String())
}

func (o *outbox) isEmpty() bool { return len(o.queue) == 0 }

func (o *outbox) mark(topics ...*topic) {
	for _, t := range topics {
		if t.marked {
			continue
		}
		t.marked = true
		n := o.byNamespace[t.key.Namespace]
		if len(n.marked) == 0 {
			o.queue = append(o.queue, n)
		}
		n.marked = append(n.marked, t)
	}
}

func (o *outbox) markService(service cache.ObjectName) { o.mark(o.byService[service]...) }

// markNamespace marks the topics of a namespace, or all topics for "".
func (o *outbox) markNamespace(namespace string) {
	for name, n := range o.byNamespace {
		if namespace == "" || name == namespace {
			o.mark(n.topics...)
		}
	}
}

// take returns the next portion of answers. It drops the keys for which lookup returns false.
func (o *outbox) take(lookup func(endpoints.Key) (endpoints.Answer, bool)) map[endpoints.Key]endpoints.Answer {
	answers := map[endpoints.Key]endpoints.Answer{}
	for size := 0; size < portionSize && !o.isEmpty(); {
		n := o.queue[0]
		o.queue = o.queue[1:]
		found := map[*topic]endpoints.Answer{}
		for size < portionSize && len(n.marked) > 0 {
			t := n.marked[0]
			n.marked = n.marked[1:]
			t.marked = false
			answer, ok := lookup(t.key)
			size += 1 + answer.Len()
			t.demand = answer.Len()
			t.sent = 0
			if ok {
				found[t] = answer
			}
		}
		if len(n.marked) > 0 {
			o.queue = append(o.queue, n)
		}
		o.applyLimit(n, found)
		for t, answer := range found {
			answers[t.key] = answer.Truncate(t.sent)
		}
	}
	return answers
}

// applyLimit divides a tenant's limit. It grants the topics that are being sent their shares, and marks the other
// topics whose shares have changed.
func (o *outbox) applyLimit(n *tenant, sending map[*topic]endpoints.Answer) {
	demands := make([]int, len(n.topics))
	for i, t := range n.topics {
		demands[i] = t.demand
	}
	for i, share := range endpoints.Shares(demands, n.limit) {
		t := n.topics[i]
		if t.sent == share {
			continue
		}
		if _, ok := sending[t]; ok {
			t.sent = share
		} else {
			o.mark(t)
		}
	}
}
