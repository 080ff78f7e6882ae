package inputstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// saveWait bounds how long Save waits for new content to be stored.
const saveWait = 2 * time.Second

var errNoResponse = errors.New("the API server has not responded yet")

// Term is the leadership term that a Store belongs to. An election.Term implements it.
type Term interface {
	// Check returns an error unless the term still leads.
	Check(ctx context.Context) error
	// Trust marks the predecessor's intent as authentic.
	Trust(intent fencing.Intent)
	// SetKey sets the key that signs later intent writes, and SignAgain applies it to the stored intent.
	SetKey(key []byte)
	SignAgain(ctx context.Context) error
}

// Store reads and writes the Secrets of one template during one term. Load, Prepare, Save, KeepForCheckpoints and Recorded must
// be called from one goroutine. The other methods are safe for concurrent use.
//
// A State is stored as parts, one in each Secret. A part is identified by its reference, the SHA-256 of its content.
// The intent must not reference a missing Secret, so each part passes through these fields:
//
//  1. desired: Save has asked for it.
//  2. stored: Run has written or verified its Secret. Only now does Save return the reference.
//  3. referenced: the intent may contain the reference, so Run must not delete the Secret. Recorded releases the parts
//     of earlier intents.
type Store struct {
	secrets  corev1client.SecretInterface
	template *v1alpha1.HAProxyTemplateConfig
	term     Term

	// loaded is closed when Load has succeeded. wake starts a pass of Run.
	loaded        chan struct{}
	wake, changed wakeup.Signal
	// signedWith is the key that the stored intent is known to be signed with. Once loaded is
	// closed, only Run uses it.
	signedWith []byte
	// listed are the template's Secrets by name, as of listedAt and this store's later writes. Only Run uses them.
	listed   map[string]*corev1.Secret
	listedAt time.Time
	// writesAtOnce drops from concurrentWrites to 1 once a write is forbidden, so that the rest of a quota goes to the
	// parts in their order. Only Run uses it.
	writesAtOnce int
	// intact has the names of the listed Secrets whose listed version has been verified. Only Run uses it.
	intact sets.Set[string]
	// indexes has the pieces of each index in checkpoints, as far as they are known. Only Run uses it.
	indexes map[string][]string
	// encodings are those of the last Save, and of a later Prepare. Only their caller uses them.
	encodings []*encoding

	mu  sync.Mutex
	key []byte
	// keyErr is the error of the last attempt to verify or store the key.
	keyErr error
	// state is the argument of the last Save, and desired is its encoded form. desired is nil before
	// the first Save. attempted is closed when Run has tried to store it.
	state     State
	desired   *parts
	attempted chan struct{}
	// slow is true from a Save that timed out until a pass of Run ends in time.
	slow bool
	// stored has the references whose Secrets exist and cannot be removed by a delayed deletion.
	// failures has the error for each desired reference that could not be stored.
	stored   sets.Set[string]
	failures map[string]error
	// lastSave is what the caller learned from the last Save.
	lastSave result
	// referenced has the references that the stored intent may contain. It is nil until the first call
	// of Recorded, and nothing is deleted until then.
	referenced sets.Set[string]
	// checkpoints are the inputs that are kept for rollbacks, and inheritedChecksums the outputs in the predecessor's list.
	checkpoints        fencing.OutputInputsList
	inheritedChecksums sets.Set[string]
}

// result is the part of a Store's state that the caller records or reports.
type result struct {
	stored   sets.Set[string]
	problems []string
	key      []byte
}

func (r result) equal(other result) bool {
	return r.stored.Equal(other.stored) && slices.Equal(r.problems, other.problems) && bytes.Equal(r.key, other.key)
}

// New returns a store for the Secrets of template.
func New(secrets corev1client.SecretInterface, template *v1alpha1.HAProxyTemplateConfig, term Term) *Store {
	return &Store{
		writesAtOnce: concurrentWrites,
		secrets:      secrets,
		template:     template,
		term:         term,
		loaded:       make(chan struct{}),
		wake:         wakeup.New(),
		changed:      wakeup.New(),
		listed:       map[string]*corev1.Secret{},
		stored:       sets.New[string](),
	}
}

// Changed is raised when Save or Key would return something else for the same state. The caller
// must then call Save and record the intent again.
func (s *Store) Changed() <-chan struct{} { return s.changed }

// Key returns the signing key, or nil if there is none yet. It sends no request.
func (s *Store) Key() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.key
}

// Save hands a state to Run and returns the references to record in the intent. It never fails: a
// part that is not stored has no reference and is described in problems.
//
// If the content is the same as in the previous call, Save returns at once and causes no request.
// Otherwise it waits for up to saveWait, unless the API server is already known to be slow.
func (s *Store) Save(ctx context.Context, state State) (refs fencing.InputRefs, problems []string) {
	timedOut := false
	if attempted := s.setDesired(state); attempted != nil {
		select {
		case <-attempted:
		case <-ctx.Done():
		case <-time.After(saveWait):
			timedOut = true
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.slow = s.slow || timedOut
	s.lastSave = s.currentResult()
	if s.referenced != nil {
		// The caller's write of the intent can succeed even if it returns an error, so keep the old and the new parts.
		s.referenced = s.referenced.Union(s.lastSave.stored)
	}

	wakeup.Drain(s.changed) // the result includes that change
	return s.desired.storedRefs(s.desired.refs, s.lastSave.stored), s.lastSave.problems
}

// Prepare encodes the objects that the next Save will probably get, so that it is faster. It sends no request. It does
// nothing if a large piece has changed, because a tenant could then slow the leader with edits that are never deployed.
func (s *Store) Prepare(objects render.Snapshot) {
	if s.desired == nil {
		return // the first Save has Hashes that spare it most of the work
	}
	c := encoder{known: slices.Clip(s.desired.encodings), refusesLarge: true}
	c.encode(objects, s.state.Held)
	s.encodings = c.known
}

// setDesired returns the channel that Save must wait for, or nil.
func (s *Store) setDesired(state State) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.desired != nil && s.state.equal(state) {
		return nil
	}

	s.state = state
	s.desired = encodeParts(state, s.encodings)
	s.encodings = s.desired.encodings
	s.attempted = make(chan struct{})
	s.wake.Raise()
	complete := s.key != nil && len(s.currentResult().stored) == len(s.desired.all)
	if complete || s.slow {
		return nil
	}
	return s.attempted
}

// currentResult returns which desired parts are stored, and why the others are not. The caller must hold s.mu, and
// s.desired must not be nil.
func (s *Store) currentResult() result {
	r := result{stored: sets.New[string](), problems: slices.Clone(s.desired.problems), key: s.key}
	reported := sets.New[string]()
	for _, p := range s.desired.all {
		switch {
		case s.stored.Has(p.reference):
			r.stored.Insert(p.reference)
		case !reported.Has(p.what):
			reported.Insert(p.what)
			r.problems = append(r.problems, fmt.Sprintf("cannot store %s: %v", p.what, cmp.Or(s.failures[p.reference], errNoResponse)))
		}
	}

	if s.keyErr != nil {
		r.problems = append(r.problems, fmt.Sprintf("cannot store the signing key: %v", s.keyErr))
	}
	return r
}

// Recorded tells the store that the intent is confirmed to have the references of the last Save.
// Run then deletes the other Secrets.
func (s *Store) Recorded() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.referenced == nil || !s.lastSave.stored.IsSuperset(s.referenced) {
		s.wake.Raise()
	}
	s.referenced = s.lastSave.stored
}
