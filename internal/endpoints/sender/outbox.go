package sender

import (
	"slices"
	"strings"

	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
	"github.com/holdfast-project/holdfast/internal/util/roundrobin"
)

// batchSize is the number of keys and addresses after which an update is sent, and another namespace has its turn.
const batchSize = 2000

// outbox tracks which answers an agent still needs. It keeps no addresses, so its size depends only on the number of
// topics. Namespaces take turns, so that one with many changes does not delay the others. The zero value is empty.
//
// A change only marks a topic as dirty, and take looks up its addresses when they are sent. The topics of a namespace
// share a limit on addresses, so sending one can make others dirty: with a limit of 10, if one Service grows from 2
// addresses to 5, another one with 8 is sent again with 5.
type outbox struct {
	byKey       map[endpoints.Key]*topic
	byService   map[cache.ObjectName][]*topic
	byNamespace map[string]*tenant
	// queue holds the dirty topics.
	queue roundrobin.Queue[*topic]
}

// tenant holds the topics of one namespace.
type tenant struct {
	limit int
	// topics is sorted, so that all senders divide the limit in the same way.
	topics []*topic
}

// topic is one subscribed Service port. Its answer is the message that carries the port's addresses.
type topic struct {
	key endpoints.Key
	// demand is the number of addresses at the last lookup, and sent the number that the limit allowed.
	demand, sent int
	// dirty means that the answer must be sent.
	dirty bool
}

// newOutbox returns the outbox for a new subscription. It does not repeat the answers that previous has sent.
func newOutbox(topics stream.Topics, previous *outbox) *outbox {
	o := &outbox{
		byKey:       make(map[endpoints.Key]*topic, len(topics)),
		byService:   make(map[cache.ObjectName][]*topic, len(topics)),
		byNamespace: map[string]*tenant{},
	}
	for _, given := range slices.SortedFunc(slices.Values(topics), compareTopics) {
		key := given.Key
		if o.byKey[key] != nil {
			continue
		}

		t := o.add(key, given.Limit)
		before := previous.byKey[key]
		if before != nil {
			t.demand = before.demand
			t.sent = before.sent
		}
		if before == nil || before.dirty || given.Resend {
			o.markDirty(t)
		}
	}

	for _, owner := range o.byNamespace {
		o.applyLimit(owner, nil)
	}
	return o
}

// add creates a topic and indexes it. The first topic of a namespace sets the namespace's limit.
func (o *outbox) add(key endpoints.Key, limit int) *topic {
	if o.byNamespace[key.Namespace] == nil {
		o.byNamespace[key.Namespace] = &tenant{limit: limit}
	}
	t := &topic{key: key}
	service := cache.NewObjectName(key.Namespace, key.Service)
	o.byKey[key] = t
	o.byService[service] = append(o.byService[service], t)
	o.byNamespace[key.Namespace].topics = append(o.byNamespace[key.Namespace].topics, t)
	return t
}

func compareTopics(a, b stream.Topic) int {
	if a.Key.Service != b.Key.Service {
		return strings.Compare(a.Key.Service, b.Key.Service)
	}
	return strings.Compare(a.Key.String(), b.Key.String())
}

func (o *outbox) isEmpty() bool { return o.queue.Len() == 0 }

func (o *outbox) markDirty(topics ...*topic) {
	for _, t := range topics {
		if t.dirty {
			continue
		}
		t.dirty = true
		o.queue.Push(t.key.Namespace, t)
	}
}

func (o *outbox) markService(service cache.ObjectName) { o.markDirty(o.byService[service]...) }

// markNamespace marks the topics of a namespace, or all topics for "".
func (o *outbox) markNamespace(namespace string) {
	for name, owner := range o.byNamespace {
		if namespace == "" || name == namespace {
			o.markDirty(owner.topics...)
		}
	}
}

// take returns the next batch of answers. It drops the keys for which lookup returns false.
func (o *outbox) take(lookup func(endpoints.Key) (endpoints.Answer, bool)) map[endpoints.Key]endpoints.Answer {
	answers := map[endpoints.Key]endpoints.Answer{}
	for size := 0; size < batchSize && !o.isEmpty(); {
		// 1. Look up the dirty topics of the namespace whose turn it is.
		var owner *tenant
		found := map[*topic]endpoints.Answer{}
		for t := range o.queue.Turn() {
			owner = o.byNamespace[t.key.Namespace]
			t.dirty = false
			answer, ok := lookup(t.key)
			size += 1 + answer.Len()
			t.demand = answer.Len()
			t.sent = 0
			if ok {
				found[t] = answer
			}
			if size >= batchSize {
				break
			}
		}

		// 2. Divide the namespace's limit, which sets each topic's sent, and truncate the answers to that.
		o.applyLimit(owner, found)
		for t, answer := range found {
			answers[t.key] = answer.Truncate(t.sent)
		}
	}
	return answers
}

// applyLimit divides a tenant's limit among its topics. A topic in sending gets its new quota now. Any other topic
// whose quota has changed is marked dirty, so that it is sent again.
func (o *outbox) applyLimit(owner *tenant, sending map[*topic]endpoints.Answer) {
	demands := make([]int, len(owner.topics))
	for i, t := range owner.topics {
		demands[i] = t.demand
	}

	for i, quota := range endpoints.Quotas(demands, owner.limit) {
		t := owner.topics[i]
		if t.sent == quota {
			continue
		}
		if _, ok := sending[t]; ok {
			t.sent = quota
		} else {
			o.markDirty(t)
		}
	}
}
