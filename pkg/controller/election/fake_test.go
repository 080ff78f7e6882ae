package election

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"testing"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

var leaseResource = schema.GroupResource{Group: "coordination.k8s.io", Resource: "leases"}

// call records one request to the store and whether it failed.
type call struct {
	Process, Verb, Name string
	Failed              bool
}

// leaseStore is a fake Lease API. Like the API server, it checks the resourceVersion on update,
// preconditions on delete, and name uniqueness on create.
type leaseStore struct {
	mu      sync.Mutex
	leases  map[string]*coordinationv1.Lease
	version int
	uids    int
	calls   []call
	// before, if set, runs before each request and can fail it. after runs once the request has
	// taken effect and can return an error to simulate a lost response.
	before func(call) error
	after  func(call) error
}

func newLeaseStore(leases ...*coordinationv1.Lease) *leaseStore {
	s := &leaseStore{leases: map[string]*coordinationv1.Lease{}}
	for _, lease := range leases {
		s.put(lease)
	}
	return s
}

func (s *leaseStore) put(lease *coordinationv1.Lease) *coordinationv1.Lease {
	stored := lease.DeepCopy()
	if stored.UID == "" {
		s.uids++
		stored.UID = types.UID("lease-" + strconv.Itoa(s.uids))
	}
	s.version++
	stored.ResourceVersion = strconv.Itoa(s.version)
	s.leases[stored.Name] = stored
	return stored.DeepCopy()
}

// edit modifies a Lease as another client would.
func (s *leaseStore) edit(name string, change func(*coordinationv1.Lease)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed := s.leases[name].DeepCopy()
	change(changed)
	s.put(changed)
}

func (s *leaseStore) remove(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.leases, name)
}

// restore simulates an etcd restore: it resets the Leases and the resourceVersion counter.
func (s *leaseStore) restore(version int, leases map[string]*coordinationv1.Lease) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.version = version
	s.leases = maps.Clone(leases)
}

func (s *leaseStore) read(name string) *coordinationv1.Lease {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leases[name].DeepCopy()
}

func (s *leaseStore) setHooks(before, after func(call) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.before = before
	s.after = after
}

// takeCalls returns and clears the recorded calls.
func (s *leaseStore) takeCalls() []call {
	s.mu.Lock()
	defer s.mu.Unlock()
	calls := s.calls
	s.calls = nil
	return calls
}

func count(calls []call, match call) int {
	n := 0
	for _, c := range calls {
		if c == match {
			n++
		}
	}
	return n
}

// clientOf returns a client whose calls are attributed to the given process.
func (s *leaseStore) clientOf(process string) leaseClient {
	return leaseClient{store: s, process: process}
}

type leaseClient struct {
	store   *leaseStore
	process string
}

func (c leaseClient) do(ctx context.Context, verb, name string, act func(s *leaseStore) (*coordinationv1.Lease, error)) (*coordinationv1.Lease, error) {
	s := c.store
	this := call{Process: c.process, Verb: verb, Name: name}
	s.mu.Lock()
	before := s.before
	after := s.after
	s.mu.Unlock()
	if before != nil {
		if err := before(this); err != nil {
			return nil, err
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	s.mu.Lock()
	lease, err := act(s)
	this.Failed = err != nil
	s.calls = append(s.calls, this)
	s.mu.Unlock()
	if err == nil && after != nil {
		if err := after(this); err != nil {
			return nil, err
		}
	}
	return lease, err
}

func (c leaseClient) Get(ctx context.Context, name string, _ metav1.GetOptions) (*coordinationv1.Lease, error) {
	return c.do(ctx, "get", name, func(s *leaseStore) (*coordinationv1.Lease, error) {
		if s.leases[name] == nil {
			return nil, apierrors.NewNotFound(leaseResource, name)
		}
		return s.leases[name].DeepCopy(), nil
	})
}

func (c leaseClient) Create(ctx context.Context, lease *coordinationv1.Lease, _ metav1.CreateOptions) (*coordinationv1.Lease, error) {
	return c.do(ctx, "create", lease.Name, func(s *leaseStore) (*coordinationv1.Lease, error) {
		if s.leases[lease.Name] != nil {
			return nil, apierrors.NewAlreadyExists(leaseResource, lease.Name)
		}
		return s.put(lease), nil
	})
}

func (c leaseClient) Update(ctx context.Context, lease *coordinationv1.Lease, _ metav1.UpdateOptions) (*coordinationv1.Lease, error) {
	return c.do(ctx, "update", lease.Name, func(s *leaseStore) (*coordinationv1.Lease, error) {
		old := s.leases[lease.Name]
		if old == nil {
			return nil, apierrors.NewNotFound(leaseResource, lease.Name)
		}
		if lease.ResourceVersion != old.ResourceVersion || lease.UID != old.UID {
			return nil, apierrors.NewConflict(leaseResource, lease.Name, fmt.Errorf("version %s, not %s", old.ResourceVersion, lease.ResourceVersion))
		}
		return s.put(lease), nil
	})
}

func (c leaseClient) Delete(ctx context.Context, name string, opts metav1.DeleteOptions) error {
	_, err := c.do(ctx, "delete", name, func(s *leaseStore) (*coordinationv1.Lease, error) {
		old := s.leases[name]
		if old == nil {
			return nil, apierrors.NewNotFound(leaseResource, name)
		}
		p := opts.Preconditions
		if p == nil || p.UID == nil || p.ResourceVersion == nil {
			return nil, apierrors.NewBadRequest("deletion without both preconditions")
		}
		if *p.UID != old.UID || *p.ResourceVersion != old.ResourceVersion {
			return nil, apierrors.NewConflict(leaseResource, name, fmt.Errorf("precondition"))
		}
		delete(s.leases, name)
		return old, nil
	})
	return err
}

// templates is a fake TemplateClient. It maps the UIDs of existing templates to their names.
type templates map[string]string

func (t templates) List(context.Context, metav1.ListOptions) (*v1alpha1.HAProxyTemplateConfigList, error) {
	list := &v1alpha1.HAProxyTemplateConfigList{}
	for _, uid := range slices.Sorted(maps.Keys(t)) {
		item := v1alpha1.HAProxyTemplateConfig{}
		item.UID = types.UID(uid)
		item.Name = t[uid]
		list.Items = append(list.Items, item)
	}
	return list, nil
}

// fakeLeader is a Leader that delegates to optional functions and records the terms it has led.
type fakeLeader struct {
	announce func(ctx context.Context, epoch uint64) []uint64
	lead     func(ctx context.Context, term *Term)
	drain    func(ctx context.Context, term *Term)

	mu    sync.Mutex
	terms []*Term
	notes []string
}

func (l *fakeLeader) note(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.notes = append(l.notes, text)
}

func (l *fakeLeader) noted() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.notes)
}

// current returns the latest term, or nil before the first one.
func (l *fakeLeader) current() *Term {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.terms) == 0 {
		return nil
	}
	return l.terms[len(l.terms)-1]
}

func (l *fakeLeader) termCount() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.terms)
}

func (l *fakeLeader) Announce(ctx context.Context, term *Term) []uint64 {
	if l.announce == nil {
		return nil
	}
	return l.announce(ctx, term.Epoch())
}

func (l *fakeLeader) Lead(ctx context.Context, term *Term) {
	l.mu.Lock()
	l.terms = append(l.terms, term)
	l.mu.Unlock()
	if l.lead != nil {
		l.lead(ctx, term)
		return
	}
	<-ctx.Done()
}

func (l *fakeLeader) Drain(ctx context.Context, term *Term) {
	if l.drain != nil {
		l.drain(ctx, term)
	}
}

func mustNew(t *testing.T, s Settings, store *leaseStore, existing templates, l *fakeLeader) *Election {
	t.Helper()
	return New(s, store.clientOf(s.Identity), existing, l, NewMetrics(noRegistry{}))
}
