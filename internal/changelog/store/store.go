package store

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Options configures a Store.
type Options struct {
	Secrets Secrets
	Limits  record.Limits
	Now     func() time.Time
	// KeyFile is the path of the signing key. If it is empty, the key is generated.
	KeyFile string
	// OnSet and OnDelete mirror the records of all fleets. OnAppend reports the records that this
	// store wrote. They are optional, receive shallow copies, and must not call Sync, Append or Prune.
	OnSet, OnDelete, OnAppend func(*views.ChangeRecord)
}

// Store reads and writes the log. It is safe for concurrent use, and starts no goroutines.
//
// A fleet's log consists of chains of records, and each chain is stored in Secrets called segments. The files that the
// records refer to (record.Content) are stored separately: successive versions form a group, which is stored in
// Secrets called chunks.
type Store struct {
	opts Options

	// writing serializes Sync, Append and Prune, and guards the next three fields.
	writing sync.Mutex
	// groups holds the group to which each fleet's next record.Content is added.
	groups map[record.Fleet]*group
	// overtaken holds the fleets whose logs another writer has changed. Their next Append returns ErrConflict.
	overtaken sets.Set[record.Fleet]
	// unconfirmed holds the records of each chain's last failed write, which may have been applied.
	unconfirmed map[chainID][]*views.ChangeRecord

	// mu is never held during a request. Changing the remaining fields needs both locks.
	mu     sync.RWMutex
	signer *record.Signer
	keys   record.Keys
	chains map[chainID]chain
	// chunks describes, by name, the chunks of all groups.
	chunks map[string]chunk
	// strays reports the segments that belong to no chain.
	strays []record.Problem
}

// New returns a store that is empty until Sync has succeeded.
func New(opts Options) *Store {
	return &Store{
		opts: opts, groups: map[record.Fleet]*group{}, overtaken: sets.New[record.Fleet](),
		unconfirmed: map[chainID][]*views.ChangeRecord{}, chains: map[chainID]chain{},
	}
}

// Signer returns the current signing key, or nil before the first Sync.
func (s *Store) Signer() *record.Signer {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.signer
}

// Keys returns the current public key and all earlier ones.
func (s *Store) Keys() record.Keys {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.keys
}

// Fleets returns the sorted fleets that have a log.
func (s *Store) Fleets() []record.Fleet {
	var fleets []record.Fleet
	for _, id := range s.chainIDs() {
		fleets = append(fleets, id.fleet)
	}
	return slices.Compact(fleets)
}

// Records returns shallow copies of a fleet's records, by chain and sequence number.
func (s *Store) Records(f record.Fleet) []*views.ChangeRecord {
	var records []*views.ChangeRecord
	for r := range s.Snapshot(f) {
		records = append(records, new(*r))
	}
	return records
}

// Snapshot is like Records, but copies nothing. Every iteration yields the same records, which must not be modified.
func (s *Store) Snapshot(f record.Fleet) iter.Seq[*views.ChangeRecord] {
	var segments []*segment
	for _, name := range record.Chains {
		segments = append(segments, s.chain(chainID{f, name}).segments...)
	}

	return func(yield func(*views.ChangeRecord) bool) {
		for _, segment := range segments {
			for _, r := range segment.records {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// Head returns the position of the newest authentic record in each of a fleet's chains. It omits chains without one.
func (s *Store) Head(f record.Fleet) record.Head {
	head := record.Head{}
	for _, name := range record.Chains {
		if p := s.chain(chainID{f, name}).head(); p.Sequence > 0 {
			head[name] = p
		}
	}
	return head
}

// Problems returns the reasons why the stored records fail verification.
func (s *Store) Problems() []record.Problem {
	var problems []record.Problem
	for _, id := range s.chainIDs() {
		c := s.chain(id)
		problems = append(problems, c.problems...)
		if gap := c.pendingGap; gap != nil {
			problems = append(problems, record.Problem{Fleet: id.fleet, Reason: gap.Reason, Message: gap.Message})
		}
	}

	s.mu.RLock()
	defer s.mu.RUnlock()
	return append(problems, s.strays...)
}

func (s *Store) chain(id chainID) chain {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.chains[id]
}

func (s *Store) chainIDs() []chainID {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.SortedFunc(maps.Keys(s.chains), func(a, b chainID) int {
		return cmp.Or(cmp.Compare(a.fleet.Namespace, b.fleet.Namespace), cmp.Compare(a.fleet.NamespaceUID, b.fleet.NamespaceUID),
			cmp.Compare(a.fleet.Template, b.fleet.Template), cmp.Compare(a.name, b.name))
	})
}

func (s *Store) setChain(id chainID, c chain) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(c.segments) == 0 && c.pendingGap == nil {
		delete(s.chains, id)
		return
	}
	s.chains[id] = c
}

func notify(callback func(*views.ChangeRecord), r *views.ChangeRecord) {
	if callback != nil {
		callback(new(*r))
	}
}
